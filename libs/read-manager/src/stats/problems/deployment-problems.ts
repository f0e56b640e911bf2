import type { MetadataState } from '@sluice/metadata'
import { reportsOf, type Snapshot } from '../snapshot.js'
import type { Problem } from './problem.js'

export function missingListeners(snapshot: Snapshot, state: MetadataState): readonly Problem[] {
  const running = state
    .brokers()
    .filter((one) => one.state !== 'joining' && snapshot.brokers.get(one.id) !== 'down')
  const lacking = running.filter(({ kafka = [] }) => kafka.length === 0)
  if (lacking.length === running.length) return []
  return lacking.map(({ id }) => ({
    kind: 'kafka_listener_missing',
    severity: 'warning',
    summary: `Broker ${id} has no Kafka listener`,
    detail:
      'Kafka clients cannot use the partitions that it leads. Restart it with the same Kafka settings as the other brokers.',
    broker_id: id,
  }))
}

export function differingVersions(snapshot: Snapshot): readonly Problem[] {
  const versions = new Set(reportsOf(snapshot).flatMap(({ stats }) => stats.version ?? []))
  if (versions.size <= 1) return []
  return [
    {
      kind: 'versions_differ',
      severity: 'warning',
      summary: 'The brokers run different versions',
      detail: `They run ${[...versions].sort().join(' and ')}. Finish the upgrade, one broker at a time.`,
    },
  ]
}
