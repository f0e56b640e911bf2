import { METADATA_GROUP } from '@sluice/domain'
import { reportsOf, type Snapshot } from '../snapshot.js'
import { counted, durationText } from './amount-text.js'
import type { Problem } from './problem.js'

/** The window of the alert SluiceReplicasDiffer. */
const RECENT_MS = 3_600_000
/** The threshold of the alert SluiceReplicaBehind. */
const LAG_ENTRIES_MAX = 10_000

const ADVICE = {
  repaired: 'They have been repaired from the majority.',
  repairing: 'They are being repaired from the majority. Run "sluice verify" to check the result.',
  'no-majority':
    'No majority agrees, so nothing was overwritten. Start or upgrade any broker that "sluice verify" cannot compare. If there is none, take a backup and replace the broker whose storage has failed.',
}

/** Reports the worst difference between the replicas of each partition. */
export function differingReplicas(snapshot: Snapshot): readonly Problem[] {
  const differences = reportsOf(snapshot)
    .flatMap(({ id, stats }) => (stats.differences ?? []).map((one) => ({ ...one, reporter: id })))
    .sort((a, b) => a.ageMs - b.ageMs)
  const byPartition = new Map<number, Problem>()
  for (const {
    groupId,
    from,
    to,
    brokers,
    isRepaired,
    isOfOutcomes,
    ageMs,
    reporter,
    ...repair
  } of differences) {
    const { info, led } = snapshot.partitions.get(groupId) ?? {}
    const persists = !isRepaired && to > (led?.start ?? 0)
    // Only the leader compares replicas, so a former leader never learns of a repair.
    // Different outcomes are reported again by each scrub that finds them.
    const isCurrent = ageMs < RECENT_MS || (persists && isOfOutcomes !== true && led?.leader === reporter)
    const known = byPartition.get(groupId)
    if (
      info === undefined ||
      !isCurrent ||
      (known !== undefined && (!persists || known.severity === 'error'))
    )
      continue
    const isUndecided = repair.isUndecided ?? brokers.length >= info.replicas.length
    const remedy = isUndecided ? ADVICE['no-majority'] : retryAdvice(repair.failure)
    const subject = isOfOutcomes === true ? 'Job outcomes' : 'Messages'
    const advice = persists ? remedy : 'They have been repaired or deleted.'
    byPartition.set(groupId, {
      kind: 'replicas_differ',
      severity: persists ? 'error' : 'warning',
      summary: `Replicas of ${info.name} ${persists ? 'have' : 'had'} different ${subject.toLowerCase()}`,
      detail: `${subject} between offsets ${from} and ${to - 1} differed ${durationText(ageMs)} ago. ${advice}${isUndecided ? '' : suspects(brokers)}`,
      topic: info.topic,
    })
  }
  return [...byPartition.values()]
}

/** Reports the newest difference in the state of each partition, and of the metadata. */
export function differingStates(snapshot: Snapshot): readonly Problem[] {
  const differences = reportsOf(snapshot)
    .flatMap(({ stats }) => stats.stateDifferences ?? [])
    .sort((a, b) => b.ageMs - a.ageMs)
  const newest = new Map(differences.map((one) => [one.groupId, one]))
  return [...newest.values()].flatMap(({ groupId, parts, brokers, state, ageMs, ...repair }): Problem[] => {
    const info = snapshot.partitions.get(groupId)?.info
    const isMetadata = groupId === (METADATA_GROUP as number)
    const isRepaired = state === 'repaired'
    if ((info === undefined && !isMetadata) || (isRepaired && ageMs >= RECENT_MS)) return []
    const isUndecided = repair.isUndecided ?? state === 'no-majority'
    const advice =
      state === 'repairing' && repair.failure !== undefined ? retryAdvice(repair.failure) : ADVICE[state]
    const restart =
      isMetadata && isRepaired
        ? ' Restart the other processes one at a time, because they may have copied the damaged metadata.'
        : ''
    return [
      {
        kind: 'replicas_differ',
        severity: isRepaired ? 'warning' : 'error',
        summary: `Replicas of ${info?.name ?? 'the metadata'} ${isRepaired ? 'had' : 'have'} different ${parts.join(', ')}`,
        detail: `The replicas differed ${durationText(ageMs)} ago. ${advice}${isUndecided ? '' : suspects(brokers)}${restart}`,
        ...(info && { topic: info.topic }),
      },
    ]
  })
}

function retryAdvice(failure: string | undefined): string {
  return `${failure === undefined ? '' : `The repair has failed: ${failure}. `}Run "sluice verify" to retry the repair.`
}

function suspects(brokers: readonly number[]): string {
  return ` Check the disk and memory of ${brokers.length === 1 ? 'broker' : 'brokers'} ${brokers.join(', ')}.`
}

export function laggingReplicas(snapshot: Snapshot): readonly Problem[] {
  const lags = new Map<number, number>()
  for (const [id, entries] of reportsOf(snapshot).flatMap(({ stats }) => stats.replicationLags ?? []))
    lags.set(id, (lags.get(id) ?? 0) + entries)
  return [...lags]
    .filter(([id, entries]) => entries > LAG_ENTRIES_MAX && snapshot.brokers.get(id) !== 'down')
    .map(([id, entries]) => ({
      kind: 'replica_lagging',
      severity: 'warning',
      summary: `Broker ${id} is lagging by ${counted(entries, 'log entry', 'log entries')}`,
      detail: 'Unless it is catching up after a restart, check its disk and network.',
      broker_id: id,
    }))
}
