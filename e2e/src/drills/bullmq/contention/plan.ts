import type { Random } from '@sluice/foundation'
import { pick } from '../../pick.js'
import { type NewJob, PRIORITIES, type Script, type WorkerSettings } from '../application/protocol.js'
import { CALLER_COUNT } from '../deployment.js'

export type Call =
  | { readonly kind: 'add'; readonly jobs: readonly NewJob[] }
  | { readonly kind: 'remove'; readonly id: string }

/** Processes that add and remove the same ids at the same time, while workers run the jobs. */
export interface Contention {
  /** The calls of each process, in its order. */
  readonly lanes: readonly (readonly Call[])[]
  /** A job for each id that a lane removes. They are added last, so every id ends with a job. */
  readonly closing: readonly NewJob[]
  readonly worker: WorkerSettings
  readonly hasKills: boolean
}

const DEDUPLICATION_ID_COUNT = 5
const KILL_COUNT = 3
const STALLS_MAX = 50
/** A job that stalls just after a failure runs again, and must fail again. */
const FAILURES = Array.from({ length: STALLS_MAX + 1 }, () => 'fail' as const)

export function contentionOf(random: Random, hasKills: boolean): Contention {
  const idCount = hasKills ? 200 + random.below(100) : 400 + random.below(400)
  const indexes = Array.from({ length: idCount }, (_, index) => index)
  let count = 0
  const killers = new Set(Array.from({ length: hasKills ? KILL_COUNT : 0 }, () => random.below(idCount)))
  const newJob = (identity: NewJob['opts'], script: Script): NewJob => ({
    name: `job-${count++}`,
    data: { ...script, padding: 'x'.repeat(1000) },
    opts: {
      ...identity,
      ...(random.below(10) === 0 && { priority: pick(random, PRIORITIES) }),
      ...(random.below(50) === 0 && { delay: 1 + random.below(200) }),
    },
  })
  const jobOf = (index: number): NewJob =>
    newJob(
      { jobId: `id-${index}` },
      { outcomes: index % 25 === 0 ? FAILURES : ['complete'], killsWorker: killers.has(index) },
    )
  const removable = new Set(indexes.filter((index) => random.below(40) === 0 && !killers.has(index)))

  const laneOf = (sizes: readonly number[]): Call[] => {
    const calls: Call[] = []
    for (let start = 0; start < idCount;) {
      const batch = indexes.slice(start, (start += pick(random, sizes)))
      const jobs = (random.below(3) === 0 ? [...batch, ...batch] : batch).map(jobOf)
      const deduplication = { id: `key-${random.below(DEDUPLICATION_ID_COUNT)}` }
      calls.push(
        { kind: 'add', jobs },
        { kind: 'add', jobs: [newJob({ deduplication }, { outcomes: ['complete'] })] },
      )
      for (const index of batch)
        if (removable.has(index) && random.below(2) === 0) calls.push({ kind: 'remove', id: `id-${index}` })
    }
    return calls
  }
  // One lane adds every id in a single bulk, which takes long enough for the others' jobs to finish meanwhile.
  const lanes = Array.from({ length: CALLER_COUNT }, (_, lane) =>
    laneOf(lane === 0 ? [idCount] : [1, 1, 10, 200]),
  )
  const locks = hasKills
    ? { lockDuration: 2000, stalledInterval: 500, maxStalledCount: STALLS_MAX }
    : { lockDuration: 600_000 }
  const worker = { ...locks, concurrency: pick(random, [5, 20, 50]) }
  return { lanes, closing: [...removable].map(jobOf), worker, hasKills }
}
