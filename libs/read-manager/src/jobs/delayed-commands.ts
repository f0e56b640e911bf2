import type { PartitionClient } from '@sluice/broker-client'
import {
  checkDueTime,
  dueTimeOf,
  formatJobId,
  type JobIdRequest,
  type JobView,
  type MoveJobRequest,
  type RescheduleJobRequest,
  type ScheduledPage,
} from '@sluice/contracts'
import { BrokerError, labelOf, ticketOf } from '@sluice/domain'
import { type Clock, randomId } from '@sluice/foundation'
import type { Caller } from '../consume/caller.js'
import {
  applyCancellations,
  applyFilter,
  optionFieldsOf,
  type DelayedJobsParts,
  delayedMessage,
  withReceiptOf,
} from './delayed-jobs.js'
import { jobChanged } from './job-keys.js'
import { unstoredJobView } from './job-view.js'
import type { SharingCheck } from './sharing-check.js'

interface Parts extends DelayedJobsParts {
  readonly partitions: Pick<PartitionClient, 'listScheduled' | 'moveDelayed'>
  readonly sharing: SharingCheck
  readonly clock: Clock
}

type Message = ScheduledPage['messages'][number]

const ATTEMPTS_MAX = 5
const REASONS = {
  stored: 'it is already in the topic',
  cancelled: 'it was cancelled',
  unknown: "it does not exist, is still in the outbox, was replaced, or is skipped by its group's filter",
}

/**
 * Returns the message of a delayed job, with its value.
 * @throws BrokerError JOB_NOT_DELAYED
 */
export function readDelayedMessage(parts: Parts, request: JobIdRequest): Promise<Message> {
  return withWaiting(parts, request, (message) => Promise.resolve(message), { needsValue: true })
}

/**
 * Makes a delayed job due now. An overdue job keeps its due time.
 * @throws BrokerError JOB_NOT_DELAYED, JOB_SHARED
 */
export function promoteJob(parts: Parts, request: MoveJobRequest, caller: Caller): Promise<JobView> {
  const now = earliestTime(parts.clock)
  return move(parts, request, caller, ({ dueAt }) => Math.min(dueAt, now))
}

/** @throws BrokerError JOB_NOT_DELAYED, JOB_SHARED, INVALID_REQUEST */
export function rescheduleJob(parts: Parts, request: RescheduleJobRequest, caller: Caller): Promise<JobView> {
  const { clock } = parts
  if (clock.jump !== undefined && (request.delay.delayMs ?? 0) > 0)
    throw new BrokerError('OVERLOADED', 'a clock jump is in doubt; retry later, or pass deliver_at', {
      outcome: 'no',
    })
  checkDueTime(request.delay, clock.now(), '')
  const dueAt = dueTimeOf(request.delay, earliestTime(clock))
  return move(parts, request, caller, () => dueAt)
}

/** Returns the current time, or the earlier of the two possible times while a clock jump is in doubt. */
function earliestTime(clock: Clock): number {
  return Math.round(clock.now() + Math.min(clock.jump?.sizeMs ?? 0, 0))
}

/**
 * Gives a delayed job a new due time. The status is built without a further read, because a failure of that read would
 * look as if the job had not moved.
 */
async function move(
  parts: Parts,
  request: MoveJobRequest,
  caller: Caller,
  dueAtOf: (message: Message) => number,
): Promise<JobView> {
  const { partitions, jobKeys, sharing } = parts
  const rejection = await sharing.rejectionOf('move', request, request.isForAllGroups)
  return withWaiting(parts, request, async (message) => {
    if (rejection !== undefined) throw rejection
    const log = await jobKeys.scheduleLog(request.topic)
    if (log === undefined) return undefined
    const call = {
      key: [message.dueAt, message.sequence],
      dueAt: dueAtOf(message),
      requestId: randomId(),
      job: { ticket: ticketOf(message), label: labelOf(message) },
    } as const
    const options = { timeoutMs: parts.timeoutMs, isWanted: () => Promise.resolve(!caller.gone) }
    const { sequence } = await partitions.moveDelayed(log.groupId, call, options)
    if (sequence === undefined) return undefined
    const view = unstoredJobView(request, {
      kind: 'delayed',
      deliverAt: call.dueAt,
      offset: sequence,
      ...call.job,
    })
    return { ...withReceiptOf(view, message), ...optionFieldsOf({ ...message, dueAt: call.dueAt }) }
  })
}

/**
 * Locates a delayed job, and calls `use` with its message.
 * @param use returns `undefined` if the message no longer waits at its position. The job is then located again.
 */
async function withWaiting<T>(
  parts: Parts,
  request: JobIdRequest,
  use: (message: Message) => Promise<T | undefined>,
  options?: { readonly needsValue: boolean },
): Promise<T> {
  const { jobDirectory } = parts
  const { topic } = request
  const owners = await jobDirectory.owners(request)
  let { id } = request
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const job = applyCancellations(
      owners,
      await applyFilter(parts, owners, id, await jobDirectory.locate(topic, id)),
    )
    if (job.kind !== 'delayed')
      throw new BrokerError(
        'JOB_NOT_DELAYED',
        `Job ${formatJobId(request.id, topic)} is not delayed: ${REASONS[job.kind]}.`,
        { field: 'job_id', outcome: 'no' },
      )
    // Later attempts look for the job's ticket, because a dedup key can pass to another job.
    if (id.kind === 'key') id = { ...id, ticket: job.ticket }
    const message = await delayedMessage(parts, topic, job, options)
    const result = message && (await use(message))
    if (result !== undefined) return result
  }
  throw jobChanged()
}
