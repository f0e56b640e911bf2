import type { BrokerStatus, ResponseOf } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'
import { flushStallView } from './flush-stall-view.js'

/** The fields that only the broker itself can report are `null` when it does not respond. */
type BrokerView = ResponseOf<'listBrokers'>['brokers'][number]

export function brokerViews(
  state: MetadataState,
  known: { readonly statuses: ReadonlyMap<number, BrokerStatus>; readonly now: number },
): readonly BrokerView[] {
  const replicas = new Map<number, number>()
  const preferred = new Map<number, number>()
  for (const partition of state.partitions()) {
    for (const id of partition.replicas) add(replicas, id, 1)
    add(preferred, partition.replicas[0]!, 1)
  }
  const lags = new Map<number, number>()
  for (const { behind } of known.statuses.values()) for (const [id, entries] of behind) add(lags, id, entries)
  return state.brokers().map(({ id, host, port, rack, kafka = [], state: its }) => {
    const seenAt = state.healthCheck('broker', id)?.lastSeenAt ?? 0
    const status = known.statuses.get(id)
    return {
      broker_id: id,
      host,
      port,
      rack,
      kafka_listeners: kafka,
      status: known.now - seenAt < state.settings.deadAfterMs.broker ? 'alive' : 'dead',
      last_seen: new Date(seenAt).toISOString(),
      state: its,
      replicas: replicas.get(id) ?? 0,
      preferred: preferred.get(id) ?? 0,
      leads: status?.led.length ?? null,
      leads_metadata: status?.leadsMetadata ?? null,
      appended: status?.appended ?? null,
      lag: lags.get(id) ?? 0,
      version: status?.version ?? null,
      disk:
        status === undefined
          ? null
          : { free_bytes: status.disk.freeBytes, total_bytes: status.disk.totalBytes },
      ...flushStallView(status),
    }
  })
}

function add(counts: Map<number, number>, id: number, more: number): void {
  counts.set(id, (counts.get(id) ?? 0) + more)
}
