import { formatJobId, type JobIdRequest, type KeyedJobId, type ScheduledPage } from '@sluice/contracts'
import {
  BrokerError,
  CANCELLED_TO,
  FilterMatcher,
  isWholeRecord,
  type RecordData,
  dueRecord,
  scheduledKeyOfTicket,
  ticketOf,
} from '@sluice/domain'
import type { ConsumerInfo } from '@sluice/metadata'
import { messageHeaders } from '../leases/dead-letter-headers.js'
import { type DelayedJobsParts, delayedMessage } from './delayed-jobs.js'
import type { FailedJobParts, FailedJobs } from './failed-jobs.js'
import { inheritedStatus } from './inherited-status.js'
import { type CheckScope, denialOf } from './job-commands.js'
import type { StoredJob } from './job-directory.js'
import { type DelayedJob, jobChanged, type JobKeys } from './job-keys.js'
import { filtersOf, type JobOwner, ownerAmong, statusLookups } from './job-owners.js'
import { MessageReader, type Read } from './message-reader.js'

export interface JobDataParts extends DelayedJobsParts {
  readonly partitions: DelayedJobsParts['partitions'] & FailedJobParts['partitions']
  readonly jobKeys: JobKeys
  readonly failedJobs: FailedJobs
}

interface Lookup extends JobIdRequest {
  readonly owners: readonly JobOwner[]
  readonly checkScope: CheckScope
  readonly reader: MessageReader
}

const ATTEMPTS_MAX = 5
const REASONS = {
  missing: 'the topic has no such job',
  unknown: 'it does not exist, was replaced, or finished so long ago that its id has expired',
  unrelayed: 'it is still in the outbox, does not exist, or finished so long ago that its id has expired',
  filtered: "the group's filter skips its message",
  cancelled:
    'it was cancelled while delayed, which removed its message. Only a small message is kept, for as long as the job is listed',
  deleted: 'retention has deleted its message',
  gap: 'its message was compacted or removed, or its Kafka transaction was aborted',
}

/**
 * Returns a job's message as its handler receives it, from the schedule log, the topic or the dead-letter topic.
 *
 * It serialises the message with the code that serialises a delivery. Each place has its own check:
 *
 * - A job in its topic is read from the partition. The record must have the job's offset and timestamp, because a read
 *   skips gaps.
 * - A job that is delayed, or cancelled for one group, is read from the schedule log. If the message has just left its
 *   position, the job is located again by its ticket.
 * - A job that was cancelled while delayed is read from the record of its cancellation, which must be whole. That record
 *   keeps 1 KiB each of the value and the key, and omits headers of more than 4 KiB.
 * - A failed job whose message is deleted is read from its dead letter. The job's outcome must have the id's timestamp, and
 *   the access key must be allowed to consume the dead-letter topic.
 *
 * If the job exists after the last stable offset, the request fails with `OVERLOADED`.
 * @throws BrokerError JOB_DATA_NOT_FOUND, OVERLOADED
 */
export async function readJobData(
  parts: JobDataParts,
  request: JobIdRequest,
  checkScope: CheckScope,
  reader = new MessageReader(parts),
): Promise<RecordData> {
  const lookup = { ...request, owners: await parts.jobDirectory.owners(request), checkScope, reader }
  const record = await findData(parts, lookup)
  if (filtersOf(lookup.owners)?.some((filter) => new FilterMatcher(filter).matchesRecord(record)) === false)
    throw notFound(request, REASONS.filtered)
  return record
}

async function findData(parts: JobDataParts, lookup: Lookup): Promise<RecordData> {
  let { id } = lookup
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const job = await parts.jobDirectory.locate(lookup.topic, id)
    if (job.kind === 'stored') return storedData(parts, lookup, job)
    if (id.kind === 'stored') throw notFound(lookup, REASONS.missing)
    if (job.kind === 'unknown')
      throw notFound(
        lookup,
        mayBeInOutbox(id) && job.loggedAs === undefined ? REASONS.unrelayed : REASONS.unknown,
      )
    if (job.kind === 'cancelled') return cancelledData(parts, lookup, job)
    const message = await delayedMessage(parts, lookup.topic, job, { needsValue: true })
    if (message !== undefined) return delayedData(message)
    // The job has just become due, or was moved or cancelled. It is located again by its ticket, because its dedup key can
    // pass to another job.
    id = { ...id, ticket: job.ticket }
  }
  throw jobChanged()
}

function mayBeInOutbox({ ticket }: KeyedJobId): boolean {
  return ticket === undefined || scheduledKeyOfTicket(ticket) === undefined
}

function delayedData(message: ScheduledPage['messages'][number]): RecordData {
  return dueRecord(message, { now: message.dueAt, idOf: () => undefined })
}

async function cancelledData(
  parts: JobDataParts,
  lookup: Lookup,
  { ticket }: DelayedJob,
): Promise<RecordData> {
  const { jobKeys, partitions } = parts
  const cancellation = await jobKeys.findCancellation(lookup.topic, ticket)
  const log = await jobKeys.scheduleLog(lookup.topic)
  if (cancellation === undefined || log === undefined) throw notFound(lookup, REASONS.cancelled)
  const from = [CANCELLED_TO - cancellation.deliverAt, cancellation.offset] as const
  const query = { kind: 'waiting', from, countMax: 1, isCancelled: true } as const
  const [record] = (await partitions.listScheduled(log.groupId, query, parts)).messages
  if (record === undefined || ticketOf(record) !== ticket || !isWholeRecord(record))
    throw notFound(lookup, REASONS.cancelled)
  return delayedData(record)
}

async function storedData(parts: JobDataParts, lookup: Lookup, job: StoredJob): Promise<RecordData> {
  const { offset, timestamp } = job.position
  const read = await lookup.reader.read(job.partition, offset)
  if (read.kind !== 'found') return dataWithoutMessage(parts, lookup, job, read.kind)
  const { record } = read
  // The record must have the timestamp that the job id names. As in a status, every negative timestamp counts as 0.
  if (Math.max(timestamp ?? record.timestamp, 0) !== Math.max(record.timestamp, 0))
    throw notFound(lookup, REASONS.missing)
  return record
}

/**
 * Handles a job whose message the partition did not return: it reads a failed job's dead letter, and otherwise throws
 * the reason. It first asks for the job's status, which, unlike a read, confirms the leadership, and compares the id's
 * timestamp with the job's outcome.
 */
async function dataWithoutMessage(
  parts: JobDataParts,
  lookup: Lookup,
  job: StoredJob,
  absence: Exclude<Read['kind'], 'found'>,
): Promise<RecordData> {
  const { groupId, name } = job.partition
  const statusIn = statusLookups(parts, groupId, [job.position])[0]!
  const { consumer, predecessors } = await ownerAmong(parts, lookup.owners, groupId, statusIn)
  const { report, predecessor } = await inheritedStatus(await statusIn(consumer), predecessors, statusIn)
  if (absence === 'later') {
    if (report.state === 'unknown') throw notFound(lookup, REASONS.missing)
    throw new BrokerError(
      'OVERLOADED',
      `the job's message cannot be read yet, because ${name} has an open Kafka transaction or a new leader; retry the request`,
      { outcome: 'no' },
    )
  }
  if (report.state !== 'failed') throw notFound(lookup, REASONS[absence])
  return deadLetterData(parts, lookup, { job, failedIn: predecessor ?? consumer }, REASONS[absence])
}

async function deadLetterData(
  parts: JobDataParts,
  lookup: Lookup,
  { job, failedIn }: { readonly job: StoredJob; readonly failedIn: ConsumerInfo },
  reason: string,
): Promise<RecordData> {
  const letter = await parts.failedJobs.letterOf(failedIn, job)
  if (letter === undefined) throw notFound(lookup, reason)
  const { topic } = letter.partition
  if (denialOf(() => lookup.checkScope('consume', topic)) !== undefined)
    throw notFound(lookup, `${reason}, and reading its dead letter needs the scope consume:${topic}`)
  const read = await new MessageReader(parts).read(letter.partition, letter.offset)
  if (read.kind === 'found') return { ...read.record, headers: messageHeaders(read.record) }
  // The dead letter has left its offset since the lookup. A redrive moves the dead letters that it keeps to the end of
  // their partition.
  throw new BrokerError('OVERLOADED', `the job's dead letter in ${topic} is being moved; retry the request`, {
    outcome: 'no',
  })
}

function notFound({ topic, id }: JobIdRequest, reason: string): BrokerError {
  return new BrokerError('JOB_DATA_NOT_FOUND', `Job ${formatJobId(id, topic)} has no data: ${reason}.`, {
    field: 'job_id',
    outcome: 'no',
  })
}
