import type { ClusterClient } from '@sluice/broker-client'
import { API, RPC } from '@sluice/contracts'
import { serve } from '@sluice/service'
import type { FastifyInstance } from 'fastify'

/** Longer than the broker's query timeout, and shorter than the load balancer's request timeout. */
const TIMEOUT_MS = 14_000
const LISTED_MAX = 100
/** The most partitions in the response's `message`. */
const NAMED_MAX = 10

export function addSqlRoute(
  app: FastifyInstance,
  metadata: Pick<ClusterClient['metadata'], 'callBroker' | 'state'>,
): void {
  serve(app, API.querySql, async ({ brokerId, query, rowsMax }) => {
    const { columns, rows, isCut } = await metadata.callBroker(
      brokerId,
      RPC.SQL,
      { query, rowsMax },
      TIMEOUT_MS,
    )
    const missing = Array.from(metadata.state.partitions())
      .filter(({ replicas }) => !replicas.includes(brokerId))
      .map(({ name }) => name)
    const count = isCut
      ? `The first ${rows.length} rows`
      : rows.length === 1
        ? '1 row'
        : `${rows.length} rows`
    const named = `${missing.slice(0, NAMED_MAX).join(', ')}${missing.length > NAMED_MAX ? ` and ${missing.length - NAMED_MAX} more` : ''}`
    return {
      columns,
      rows,
      more: isCut,
      missing_partitions: missing.slice(0, LISTED_MAX),
      message:
        missing.length === 0
          ? count
          : `${count}, without the data of ${named}, which broker ${brokerId} lacks`,
    }
  })
}
