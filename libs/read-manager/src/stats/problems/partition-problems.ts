import { formatJobId, type HoldingJob, type MessagePosition } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'
import { type PartitionSnapshot, reportsOf, type Snapshot } from '../snapshot.js'
import { topicsOf } from './affected-topics.js'
import { counted, durationText, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

/** A message that holds back the deletion of later ones is reported from this age on. */
const HELD_AGE_MS = 3_600_000
/** A job is reported earlier if it retains this many finished messages, or this much. */
const HELD_MUCH = { count: 100_000, bytes: 256 * 2 ** 20, ageMsMin: 10_000 } as const

export function replicaProblems({ brokers, partitions }: Snapshot, state: MetadataState): readonly Problem[] {
  const all = [...partitions.values()]
  const problems: Problem[] = []
  const leaderless = all.filter(({ health }) => health === 'leaderless')
  if (leaderless.length > 0)
    problems.push({
      kind: 'no_leader',
      severity: 'error',
      summary: `${counted(leaderless.length, 'partition has', 'partitions have')} no leader`,
      detail: `A partition needs a majority of its replicas to accept and deliver messages. ${missingText(leaderless)}`,
      topics: topicsOf(leaderless),
    })
  const short = all.filter(({ health }) => health === 'under-replicated')
  if (short.length > 0)
    problems.push({
      kind: 'under_replicated',
      severity: 'warning',
      summary: `${counted(short.length, 'partition is', 'partitions are')} under-replicated`,
      detail: `${short.length === 1 ? 'It is available, but tolerates' : 'They are available, but tolerate'} fewer failures. ${missingText(short)}`,
      topics: topicsOf(short),
    })
  const few = all.filter(({ info: { topic, replicas, bootstrapMembers } }) => {
    // Topics have the default replication factor even in a cluster that was set up with one broker.
    if (brokers.size === 1 && bootstrapMembers.length === 1) return false
    return replicas.length < (state.topic(topic)?.replicationFactor ?? 0)
  })
  if (few.length > 0) {
    const { name, replicas, topic } = few[0]!.info
    problems.push({
      kind: 'missing_replicas',
      severity: 'warning',
      summary: `${counted(few.length, 'partition has', 'partitions have')} fewer replicas than the replication factor`,
      detail: `${name} has ${replicas.length} of ${state.topic(topic)!.replicationFactor}. Replicas are added automatically when enough brokers can take them. Add a broker, or lower the replication factor.`,
      topics: topicsOf(few),
    })
  }
  return problems
}

/** Returns the messages whose times `heldDeletions` needs. */
export function heldMessages(snapshot: Snapshot): readonly MessagePosition[] {
  return reportsOf(snapshot)
    .flatMap(({ stats }) => stats.deletionHolds ?? [])
    .map(({ groupId, offset }) => [groupId, offset])
}

/** Reports the oldest message of each queue whose deletion is held back, and at once if it exceeds a default limit. */
export function heldDeletions(
  snapshot: Snapshot,
  state: MetadataState,
  timeOf: (message: MessagePosition) => number | undefined,
): readonly Problem[] {
  const { at, partitions } = snapshot
  const holds = reportsOf(snapshot)
    .flatMap(({ stats }) => stats.deletionHolds ?? [])
    .map((hold) => ({ ...hold, ageMs: at - (timeOf([hold.groupId, hold.offset]) ?? at) }))
    .sort((a, b) => b.ageMs - a.ageMs)
  const byTopic = new Map<string, Problem>()
  for (const { groupId, offset, holder, ageMs, job, exceedsDefault = false } of holds) {
    const { info, led } = partitions.get(groupId) ?? {}
    if (info === undefined || led === undefined || byTopic.has(info.topic)) continue
    const periodMs = state.topic(info.topic)?.settings.retentionAckedMs ?? Infinity
    const isMuch = job !== undefined && holdsMuch(job, { ageMs, periodMs })
    if (!exceedsDefault && ageMs < HELD_AGE_MS && !isMuch) continue
    const age = durationText(ageMs)
    const id =
      job &&
      formatJobId({ kind: 'stored', partition: info.number, offset, timestamp: job.timestamp }, info.topic)
    const reason = exceedsDefault
      ? " The cluster's default retention keeps unfinished and failed jobs. To delete them too, give the topic its own limit."
      : ''
    byTopic.set(info.topic, {
      kind: 'deletion_held',
      severity: 'warning',
      summary: `Deletion in ${info.topic} is held back by ${holder}`,
      detail:
        job !== undefined
          ? `Job ${id} is ${age} old and unfinished, which retains ${counted(job.finishedCount, 'finished message', 'finished messages')}, about ${numberText(Math.ceil(job.estimatedBytes / 2 ** 20))} MiB. Let it finish, or cancel it. If more urgent jobs keep overtaking it, add workers, or move the jobs of low priority to a topic of their own.`
          : `Message ${info.name}/${offset} is ${age} old and unfinished, which retains ${counted(led.end - offset, 'message', 'messages')}. Finish it, redrive or discard its dead letter, or delete a consumer that is no longer used.${reason}`,
      topic: info.topic,
    })
  }
  return [...byTopic.values()]
}

/** Within twice the retention period, most of the finished messages would still be stored without the job. */
function holdsMuch(
  { finishedCount, estimatedBytes, periodMsMin }: HoldingJob,
  { ageMs, periodMs }: { readonly ageMs: number; readonly periodMs: number },
): boolean {
  if (ageMs < Math.max(2 * periodMs, 2 * periodMsMin, HELD_MUCH.ageMsMin)) return false
  return finishedCount >= HELD_MUCH.count || estimatedBytes >= HELD_MUCH.bytes
}

/** Reports each topic that cannot remove a closing partition because of dead consumers. */
export function blockedShrinks(snapshot: Snapshot): readonly Problem[] {
  const blocks = reportsOf(snapshot).flatMap(({ stats }) => stats.shrinkBlocks ?? [])
  const byTopic = new Map<string, Problem>()
  for (const { groupId, count, consumerId } of blocks.sort((a, b) => b.count - a.count)) {
    const info = snapshot.partitions.get(groupId)?.info
    if (info === undefined || byTopic.has(info.topic)) continue
    byTopic.set(info.topic, {
      kind: 'shrink_blocked',
      severity: 'warning',
      summary: `${info.topic} cannot shrink because of ${counted(count, 'dead consumer', 'dead consumers')}`,
      detail: `The closing partition ${info.name} has messages that consumer ${consumerId} has not read. Restart the topic's dead consumers, or delete them.`,
      topic: info.topic,
    })
  }
  return [...byTopic.values()]
}

function missingText(partitions: readonly PartitionSnapshot[]): string {
  const ids = [...new Set(partitions.flatMap(({ missing }) => missing))].sort((a, b) => a - b)
  if (ids.length === 0 && partitions.every(({ info }) => info.replicas.length === 1))
    return 'The only replica is still opening, or its storage has failed.'
  if (ids.length === 0) return 'All brokers respond, so an election is probably in progress.'
  return `Replicas on ${ids.length === 1 ? 'broker' : 'brokers'} ${ids.join(', ')} are unreachable or catching up.`
}
