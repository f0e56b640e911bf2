import {
  type Job as JobHandle,
  type JobCounts,
  type JobState,
  type JobStatus,
  SluiceError,
} from '@sluice/client'
import { settledCounts } from '../settled-counts.js'
import { listJobs } from './commands.js'
import type { Job, Service, Track } from './history.js'
import type { QueueRun } from './run.js'

type JobList = ReadonlyMap<string | undefined, JobStatus>

/** About this many listed jobs are also looked up by their id. */
const LOOKUPS = 20

/** A group's jobs while no command or worker runs. Timers and retention can still change them. */
export interface Observation {
  readonly service: Service
  readonly startedAt: number
  readonly isPaused: boolean
  readonly states: ReadonlyMap<Track, JobState>
  readonly counts: JobCounts
  /** The results of `jobs()` before and after everything else was read. */
  readonly lists: readonly [JobList, JobList]
  /** Every listed job, also without a message, or `undefined` if the two lists differ. */
  readonly stableJobs: readonly JobStatus[] | undefined
}

export async function observe(run: QueueRun, service: Service): Promise<Observation> {
  const queue = run.queueOf(service, run.client)
  const startedAt = Date.now()
  const before = await listJobs(run, service, run.client)
  const listed = byName(before)
  const states = await Promise.all(
    [...service.tracks.values()].map(async (track) => {
      const listedState = listed.get(track.job.name)?.state ?? 'unknown'
      const isLookedUp =
        (listedState === 'unknown' && track.state !== 'unknown') || run.chance(LOOKUPS / service.tracks.size)
      const state = isLookedUp ? (await handleOf(run, service, track.job).status()).state : listedState
      if (state !== track.state)
        run.journal.add({ message: track.job.name }, `${service.group}: it is ${state}`)
      return [track, state] as const
    }),
  )
  const [counts, isPaused] = [await settledCounts(() => queue.countJobs()), await queue.isPaused()]
  const after = await listJobs(run, service, run.client)
  const stableJobs = textOf(before) === textOf(after) ? after : undefined
  return {
    service,
    startedAt,
    isPaused,
    states: new Map(states),
    counts,
    lists: [listed, byName(after)],
    stableJobs,
  }
}

/** Returns the value that a job's id finds, if any. */
export async function valueOf(run: QueueRun, service: Service, job: Job): Promise<string | undefined> {
  try {
    return (await handleOf(run, service, job).data()).text
  } catch (error) {
    if (error instanceof SluiceError && error.code === 'JOB_DATA_NOT_FOUND') return undefined
    throw error
  }
}

function textOf(list: readonly JobStatus[]): string {
  return list.map(({ id, state }) => `${id} ${state}`).join()
}

function byName(list: readonly JobStatus[]): JobList {
  return new Map(list.map((status) => [status.messagePreview, status]))
}

function handleOf(run: QueueRun, { group }: Service, { topic, receipt }: Job): JobHandle {
  return run.client.job({ topic, id: receipt!.id }, { group })
}
