import type { Snapshot } from '../snapshot.js'
import { counted, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

interface Share {
  missing: number
  followed: number
}

/** Finds the brokers that respond, but are not in sync in most of the partitions that they follow. */
export function outOfSyncBrokers({ brokers, partitions }: Snapshot): ReadonlyMap<number, Share> {
  const shares = new Map<number, Share>()
  for (const { info, led, health, missing } of partitions.values()) {
    if (led === undefined) continue
    for (const id of info.replicas) {
      if (id === led.leader || brokers.get(id) === 'down') continue
      const share = shares.get(id) ?? { missing: 0, followed: 0 }
      share.followed++
      if (health === 'under-replicated' && missing.includes(id)) share.missing++
      shares.set(id, share)
    }
  }
  return new Map([...shares].filter(([, { missing, followed }]) => 2 * missing > followed))
}

/**
 * Such a broker adds no more fault tolerance than one that is down.
 * @param earlier the brokers that were also out of sync at the last two samples, which rules out a change of leader
 * @param known the other problems; a broken link, or an error that names the broker, already gives the cause
 */
export function outOfSyncProblems(
  snapshot: Snapshot,
  earlier: readonly number[],
  known: readonly Problem[],
): readonly Problem[] {
  const isExplained = (id: number): boolean =>
    known.some(
      ({ kind, severity, broker_id }) => kind === 'link_broken' || (severity === 'error' && broker_id === id),
    )
  return [...outOfSyncBrokers(snapshot)]
    .filter(([id]) => earlier.includes(id) && !isExplained(id))
    .map(([id, { missing, followed }]) => ({
      kind: 'broker_out_of_sync',
      severity: 'error',
      summary: `Broker ${id} is running, but is out of sync in ${numberText(missing)} of the ${counted(followed, 'partition', 'partitions')} that it follows`,
      detail:
        'Stop no other broker until it has caught up. Check its log, its disk, its database and its network to the other brokers. If it does not catch up, replace it.',
      broker_id: id,
    }))
}
