import { RESULT_RETENTION_MS_DEFAULT, ticketSpan, topicOfScheduleLog } from '@sluice/domain'
import { type Clock, expiryTime, Task, type WorkKind } from '@sluice/foundation'
import { isPartlyReplaced } from '@sluice/metadata'
import { FINAL_STATES, STORED_TICKETS_PER_PARTITION_MAX } from '@sluice/partition'
import { isDamage, type Stores } from '@sluice/persistence'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

export const TICKET_RETENTION_ROUND_MS = 300_000
/** A schedule log cannot tell when a released job finishes, so its tickets allow for this much time in a backlog. */
const BACKLOG_MS = 7 * 86_400_000
/** Expiring the tickets of a partition first hashes them all. */
const TICKET_RETENTION: WorkKind = { name: 'retention of tickets', percent: 10, pauseMsMax: 10_000 }
/** Shorter pauses are added up, because each is followed by a refresh of the metadata. */
const PAUSE_MS_MIN = 1000

interface Parts {
  readonly tickets: Pick<Stores['tickets'], 'holders' | 'expire'>
  readonly replicas: ReadonlyMap<
    number,
    Pick<PartitionReplica, 'info' | 'consumers' | 'logStart' | 'nextOffset'>
  >
  readonly source: Pick<MetadataSource, 'state' | 'refresh'>
  readonly clock: Clock
}

/** Deletes the stored tickets of the jobs that every group finished more than the longest result retention ago. */
export async function expireTickets(
  { tickets, replicas, source, clock }: Parts,
  signal: AbortSignal,
): Promise<void> {
  const holders = await tickets.holders()
  // Stale metadata may lack a group, or have a shorter retention.
  if (holders.length > 0) await source.refresh()
  const task = new Task(TICKET_RETENTION, { signal, clock })
  for (const groupId of holders) {
    if (signal.aborted) return
    if (task.pauseMs >= PAUSE_MS_MIN) {
      await task.pause()
      await source.refresh()
    } else if (task.isDue()) await task.yield()
    const { state } = source
    const replica = replicas.get(groupId)
    if (replica === undefined) continue
    const scheduledTopic = topicOfScheduleLog(replica.info.topic)
    const groups = [...state.consumersOf(scheduledTopic ?? replica.info.topic)]
      .map((id) => state.consumer(id)!)
      .filter(({ groupName, leases }) => groupName !== undefined && leases !== undefined)
    // Without a group, the stored jobs wait for the first one.
    let unfinishedFrom =
      groups.length === 0 && scheduledTopic === undefined ? replica.logStart : replica.nextOffset
    let keptMs = groups.length === 0 ? RESULT_RETENTION_MS_DEFAULT : 0
    for (const { id, topic, leases } of groups) {
      keptMs = Math.max(keptMs, leases!.resultRetentionMs ?? RESULT_RETENTION_MS_DEFAULT)
      if (
        scheduledTopic === undefined &&
        (state.successorOf(topic, id) === undefined || isPartlyReplaced(state, state.consumer(id)!))
      )
        unfinishedFrom = Math.min(unfinishedFrom, replica.consumers.unread(id).from)
    }
    if (scheduledTopic !== undefined) keptMs += BACKLOG_MS
    const time = expiryTime(clock, keptMs)
    if (time === undefined) return
    const now = Math.round(clock.now())
    const before = Math.round(time) - keptMs
    const hasOutcome = (offset: number, hash: string): boolean =>
      groups.some(({ id }) => {
        const { outcomeLog, residentOutcomes } = replica.consumers.leases(id)
        const from = Math.max(offset + 1 - ticketSpan(hash), 0)
        if (outcomeLog !== undefined) return outcomeLog.mayHave(from, offset + 1, FINAL_STATES)
        for (let at = from; at <= offset; at++) if (residentOutcomes?.get(at) !== undefined) return true
        return false
      })
    const countMax = STORED_TICKETS_PER_PARTITION_MAX
    await tickets
      .expire(groupId, { now, unfinishedFrom, before, countMax, hasOutcome }, signal)
      .catch((error: unknown) => {
        // The damage is reported, and must not stop the expiry in other partitions.
        if (!isDamage(error)) throw error
      })
  }
}
