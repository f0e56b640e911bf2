import { type JobGroup, type JobId, type JobView, type ListedJobView, parseJobId } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, Task } from '@sluice/foundation'
import { sizeOfRecord } from '../consume/fetched-records.js'
import { MessageJson } from '../consume/message-json.js'
import { allEnded } from './bulk-page.js'
import type { CheckScope } from './job-commands.js'
import { type JobDataParts, readJobData } from './job-data.js'
import { MessageReader } from './message-reader.js'

type DataFields = Pick<ListedJobView, 'data' | 'data_error' | 'data_omitted'>

interface WantedJob {
  readonly job: JobView
  readonly id: JobId
  readonly offset: number
}

/** The limits of one response: the size of its data as JSON, and the time after which no further read starts. */
const RESPONSE = { bytesMax: 2 * 1024 * 1024, msMax: 1000 } as const
const READS_AT_ONCE = 8
const OMITTED: DataFields = { data_omitted: true }

/** Adds to each job of a page its data, the reason why it has none, or `data_omitted`. */
export async function withData(
  parts: JobDataParts & { readonly clock: Clock },
  { topic, group }: JobGroup,
  jobs: readonly JobView[],
  checkScope: CheckScope,
): Promise<readonly ListedJobView[]> {
  const task = new Task('job list', { owner: topic })
  const deadline = parts.clock.monotonic() + RESPONSE.msMax
  let bytesLeft = RESPONSE.bytesMax
  let hasRead = false
  const read = async ({ job, id }: WantedJob, reader: MessageReader): Promise<DataFields> => {
    // The task yields before the limits are checked, or all jobs that remain after the deadline would be omitted in one
    // turn.
    if (task.isDue()) await task.yield()
    // The first read ignores the deadline, because on a busy manager that yield alone can outlast it.
    const isLate = hasRead && parts.clock.monotonic() > deadline
    if ((job.message_bytes ?? 0) >= bytesLeft || isLate) return OMITTED
    hasRead = true
    const record = await readJobData(parts, { topic, group, id }, checkScope, reader)
    if (task.isDue(Math.ceil(sizeOfRecord(record) / 64))) await task.yield()
    const json = sizeOfRecord(record) > bytesLeft ? undefined : MessageJson.contentResponse(record)
    // Data that does not fit uses up the rest of the budget, so that no further job is read.
    bytesLeft -= json?.length ?? Infinity
    if (json === undefined || bytesLeft < 0) return OMITTED
    const { status: _, ...data } = JSON.parse(json.toString()) as DataFields['data'] & { status: string }
    return { data }
  }
  const fields = new Map<JobView, DataFields>()
  const runs = runsOf(jobs).values()
  const readRuns = async (): Promise<void> => {
    for (const run of runs) {
      const reader = new MessageReader(
        parts,
        run.map(({ offset }) => offset),
      )
      for (const wanted of run) fields.set(wanted.job, await read(wanted, reader).catch(fieldsOfError))
    }
  }
  await allEnded(Array.from({ length: READS_AT_ONCE }, readRuns))
  return jobs.map((job) => ({ ...job, ...fields.get(job) }))
}

/** Groups the jobs by partition, in offset order. A job that is in no partition gets a group of its own. */
function runsOf(jobs: readonly JobView[]): readonly (readonly WantedJob[])[] {
  const runs = new Map<number | JobView, WantedJob[]>()
  for (const job of jobs) {
    const id = parseJobId(job.job_id, job.topic)
    const [place, offset] = id.kind === 'stored' ? [id.partition, id.offset] : [job, 0]
    if (!runs.has(place)) runs.set(place, [])
    runs.get(place)!.push({ job, id, offset })
  }
  return Array.from(runs.values(), (run) => run.sort((a, b) => a.offset - b.offset))
}

function fieldsOfError(error: unknown): DataFields {
  if (error instanceof BrokerError && error.code === 'JOB_DATA_NOT_FOUND')
    return { data_error: error.message }
  if (error instanceof BrokerError && error.code === 'OVERLOADED') return OMITTED
  throw error
}
