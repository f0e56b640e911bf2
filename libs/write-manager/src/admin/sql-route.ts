import type { ClusterClient } from '@sluice/broker-client'
import {
  decodeJson,
  encodeJson,
  mergedFields,
  parseSqlRequest,
  RpcMethod,
  SCHEMAS,
  type SqlAnswer,
  type SqlCall,
} from '@sluice/contracts'
import type { FastifyInstance } from 'fastify'

/** Longer than a broker lets a query run, shorter than load balancers wait. */
const TIMEOUT_MS = 14_000

/** Has a broker answer queries of users from its database. */
export function addSqlRoute(
  app: FastifyInstance,
  metadata: Pick<ClusterClient['metadata'], 'callBroker'>,
): void {
  app.post('/broker/:broker_id/sql', { schema: SCHEMAS.querySql }, async (request) => {
    const { brokerId, query, rowsMax } = parseSqlRequest(mergedFields(request.body, request.params))
    const call: SqlCall = { query, rowsMax }
    const answer = await metadata.callBroker(brokerId, RpcMethod.SQL, encodeJson(call), TIMEOUT_MS)
    const { columns, rows, isCut } = decodeJson(answer) as SqlAnswer
    return {
      status: 'success',
      columns,
      rows,
      more: isCut,
      message: isCut ? `The first ${rows.length} rows` : rows.length === 1 ? '1 row' : `${rows.length} rows`,
    }
  })
}
