import type { CompletedDiscard, DiscardCompletedRequest } from '@sluice/contracts'
import { dedupKeyOf, type RecordData } from '@sluice/domain'
import type { Task } from '@sluice/foundation'
import type { JobStatus } from '@sluice/partition'
import { awaitOutcomeRoom } from '../delivery/acks/outcome-room.js'
import { confirmConsumer } from '../delivery/groups/consumer-state.js'
import type { JobMessages } from '../delivery/reading/job-messages.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { checkRemovable, pagesAround } from '../replica/removable-outcomes.js'
import { callField, isAnothersDiscard } from './discard-calls.js'
import { OutcomeReads } from './outcome-reads.js'
import { isTallied, tallyRetry } from './retry-tallies.js'

type Job = DiscardCompletedRequest['jobs'][number]

/** A response has the headers of up to 1,000 jobs. */
const HEADER_BYTES_MAX = 1024

/**
 * Discards those of a request's jobs that have completed. Each job is judged and proposed in one turn of the event loop, so
 * no seek or redrive comes between the two.
 * @throws BrokerError OVERLOADED; any error of the database
 */
export async function discardCompleted(
  leader: PartitionLeader,
  messages: JobMessages,
  request: DiscardCompletedRequest,
  task: Task,
): Promise<readonly CompletedDiscard[]> {
  const { consumerId, jobs, tally, cutoffAt = Infinity } = request
  await checkRemovable(leader.replica, consumerId, pagesAround(jobs))
  await awaitOutcomeRoom(leader, consumerId, 'acknowledge')
  await confirmConsumer(leader, consumerId)
  const outcomes = new OutcomeReads(leader, consumerId)
  outcomes.expect(jobs.map(({ offset }) => offset))
  const proposals: Promise<unknown>[] = []
  const results: CompletedDiscard[] = []
  for (const job of jobs) {
    if (task.isDue()) await task.yield()
    const { offset } = job
    const message = await messages.read(offset)
    const record = message && messages.recordAt(offset)
    const names = record && {
      receiptId: message.receiptId,
      dedupKey: dedupKeyOf(record),
      headers: request.includesHeaders === true ? smallHeadersOf(record) : undefined,
    }
    const result = await outcomes.withStatus(
      job,
      message,
      (statusOf, _, outcome): CompletedDiscard['result'] => {
        if (tally !== undefined && isTallied(leader, tally.id, offset)) return 'done'
        if (leader.proposedLeases(consumerId).hasMark(offset, 'discarded')) {
          // A failover has lost the tally of an earlier attempt, but that attempt's entries name the tally.
          const hasLostTally = tally !== undefined && tally.at < leader.startedAt
          return hasLostTally && !isAnothersDiscard(leader, { consumerId, offset }, tally.id)
            ? 'done'
            : 'unchanged'
        }
        const status = statusOf(job)
        if (status.state === 'unknown') return 'unknown'
        // A seek that is not committed yet also counts as a removal.
        if (!isDiscardable(job, status) || leader.projection.removesOutcome(consumerId, offset))
          return 'unchanged'
        if (status.finishedAt === undefined && leader.replica.ackTimes.ackedBy(consumerId, offset) > cutoffAt)
          return 'unchanged'
        const hasOutcome = outcome !== undefined
        leader.openOutcomeLog(consumerId)
        const decided = leader.updateConsumer({
          kind: 'discard-completed',
          consumerId,
          offset,
          hasOutcome,
          ...callField(leader, job.callId ?? tally?.id),
        })
        // A failure is reported below.
        decided.catch(() => undefined)
        proposals.push(tallyRetry(leader, { tallyId: tally?.id, offset }, decided))
        return 'done'
      },
    )
    results.push({ result, ...names })
  }
  await Promise.all([...proposals, confirmConsumer(leader, consumerId)])
  return results
}

/** Returns whether a job has completed, and has not run again since the caller listed it. */
function isDiscardable(listed: Job, { state, finishedAt }: JobStatus): boolean {
  if (state !== 'completed') return false
  if (listed.finishedAt === undefined) return true
  return finishedAt === undefined ? listed.finishedAt === 0 : finishedAt <= listed.finishedAt
}

/** Returns the headers that are not Sluice's own, unless they are too large. */
function smallHeadersOf({ headers }: Pick<RecordData, 'headers'>): Record<string, string> | undefined {
  const given = headers.filter(({ key }) => !key.startsWith('sluice.'))
  const bytes = given.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0)
  if (bytes > HEADER_BYTES_MAX) return undefined
  return Object.fromEntries(given.map(({ key, value }) => [key, Buffer.from(value ?? []).toString()]))
}
