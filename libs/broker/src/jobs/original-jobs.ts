import type { ChangedJob, JobStatusRequest } from '@sluice/contracts'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import { JobMessages } from '../delivery/reading/job-messages.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import { skippedSpans } from '../repair/range-repair.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { reportOf, RESPONSE_LIMITS } from './job-report.js'
import { OutcomeReads } from './outcome-reads.js'

const ORIGINALS_MAX = 1000
/** After this many pages, the remaining offsets count as scattered, and share one query. */
const PAGES_MAX = 4

/**
 * Reports the timestamps of the first of a request's jobs, which are the originals of duplicates.
 * @throws BrokerError NOT_LEADER, MESSAGES_DAMAGED; any error of the database
 */
export async function findOriginals(
  leader: PartitionLeader,
  reader: PartitionReader,
  request: JobStatusRequest,
): Promise<readonly ChangedJob[]> {
  await confirmAll(leader)
  const asked = request.jobs.slice(0, ORIGINALS_MAX).map(({ offset }) => offset)
  const stored = await fromMessages(
    leader,
    reader,
    asked.toSorted((a, b) => a - b),
  )
  const deleted = await fromOutcomes(
    leader,
    [...stored.keys()].filter((offset) => stored.get(offset) === null),
  )
  leader.checkCurrent()
  return asked.flatMap((offset, index) => {
    if (!stored.has(offset)) return []
    const timestamp = stored.get(offset) ?? deleted.get(offset)
    const report = reportOf(offset, { state: 'unknown', attempts: 0 }, undefined)
    return { index, job: { ...report, timestamp, isLost: leader.replica.committed.lost.has(offset) } }
  })
}

/** Returns null for a deleted message, and records the skipped ones. It may leave the last offsets to the next request. */
async function fromMessages(
  { replica }: PartitionLeader,
  reader: PartitionReader,
  offsets: readonly number[],
): Promise<ReadonlyMap<number, number | null>> {
  const found = new Map<number, number | null>()
  const messages = new JobMessages(replica, reader)
  let scattered: ReadonlyMap<number, number | null> | undefined
  for (const [place, offset] of offsets.entries()) {
    if (messages.loadCount >= RESPONSE_LIMITS.loadsMax) break
    if (messages.loadCount >= PAGES_MAX && offset < replica.flushedOffset)
      scattered ??= await reader.timestampsAt(replica, offsets.slice(place))
    let timestamp = scattered?.get(offset)
    if (timestamp === undefined) {
      timestamp = (await messages.readWithOpen(offset))?.timestamp ?? null
      if (timestamp === null && messages.batch !== undefined)
        replica.committed.lost.add(skippedSpans([messages.batch]))
    }
    found.set(offset, timestamp)
  }
  return found
}

/** An outcome outlives its message, and has its timestamp. The reads are bounded, so that the publish cannot time out. */
async function fromOutcomes(
  leader: PartitionLeader,
  deleted: readonly number[],
): Promise<ReadonlyMap<number, number>> {
  const found = new Map<number, number>()
  let loadsLeft: number = RESPONSE_LIMITS.loadsMax
  for (const consumerId of leader.replica.committed.jobConsumers.keys()) {
    const offsets = deleted.filter((offset) => !found.has(offset))
    if (offsets.length === 0) break
    const outcomes = new OutcomeReads(leader, consumerId)
    outcomes.expect(offsets)
    for (const offset of offsets) {
      if (outcomes.loadCount > loadsLeft) return found
      const { timestamp } = await outcomes.withStatus({ offset }, undefined, (statusOf) => statusOf({}))
      if (timestamp !== undefined) found.set(offset, timestamp)
    }
    loadsLeft -= outcomes.loadCount
  }
  return found
}
