import { table } from '../terminal/text-table.js'
import type { GroupPlan, RecoveryPlan } from './plan.js'

export function describePlan(plan: RecoveryPlan): readonly string[] {
  const { id, cluster_id, survivors, lost, metadata, partitions, gone, later, untouched } = plan
  const rows = [...(metadata === null ? [] : [metadata]), ...partitions].map(rowOf)
  return [
    `Plan ${id} for cluster ${cluster_id}`,
    `Survivors: ${survivors.map(({ broker_id, address }) => `broker ${broker_id} (${address})`).join(', ')}`,
    lost.length === 0
      ? 'No broker is evicted.'
      : `PERMANENTLY EVICTED: ${lost.map(({ broker_id, address }) => `broker ${broker_id} (${address})`).join(', ')}`,
    '',
    ...table([['Raft group', 'old voters', 'new voters', 'log from', 'last index', 'term'], ...rows]),
    '',
    'Possible data loss:',
    ...[...(metadata === null ? [] : [metadata]), ...partitions].map(
      ({ name, loss }) => `  ${name}: ${loss}`,
    ),
    ...gone.map(
      ({ name, replicas, why }) =>
        `  ${name}: COMPLETELY LOST, with ${replicas.length === 1 ? 'its replica on broker' : 'replicas on brokers'} ${replicas.join(', ')}: ${why}. The plan does not change it.`,
    ),
    ...later.map(({ name, why }) => `  ${name}: needs another plan after this one is applied: ${why}`),
    untouched === 1
      ? '1 partition has a quorum and is not changed.'
      : `${untouched} partitions have a quorum and are not changed.`,
  ]
}

function rowOf({ name, members, voters, chosen, last_index, last_term }: GroupPlan): readonly string[] {
  return [
    name,
    members.join(', '),
    voters.join(', '),
    `broker ${chosen}`,
    String(last_index),
    String(last_term),
  ]
}
