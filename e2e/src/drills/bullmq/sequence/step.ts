import type { CleanedType, JobCall, QueueCall } from '../application/application.js'
import type { NewJob, Page, WorkerSettings } from '../application/protocol.js'

/** One action of the application. A `job` is a custom id, or the name of a job whose id is generated. */
export type Step =
  | { readonly kind: 'add'; readonly jobs: readonly NewJob[] }
  | { readonly kind: 'remove'; readonly job: string }
  | { readonly kind: 'job'; readonly job: string; readonly call: JobCall }
  | { readonly kind: 'queue'; readonly call: QueueCall }
  | {
      readonly kind: 'clean'
      readonly type: CleanedType
      readonly limit: number
      readonly before: 'now' | 'the last wait' | 'an hour ago'
    }
  | { readonly kind: 'obliterate'; readonly force: boolean }
  /** Runs a worker until no job is waiting. */
  | { readonly kind: 'work'; readonly concurrency: number }
  /** Starts the next job in a second worker, which keeps it active until `release`. */
  | { readonly kind: 'hold' }
  | { readonly kind: 'release' }
  | { readonly kind: 'wait'; readonly ms: number }
  /** Gives every caller a new connection and empty caches. */
  | { readonly kind: 'reopen' }
  | { readonly kind: 'counts' }
  | { readonly kind: 'countsPerPriority' }
  | ({ readonly kind: 'page' } & Page)
  /** Reads every job by its id, and then all counts and lists. */
  | { readonly kind: 'inspect' }
  /** Closes the application, and reads all events. It is the last step. */
  | { readonly kind: 'events' }

/** Steps that follow one another, and whose results are compared one by one. */
export interface Sequence {
  readonly steps: readonly Step[]
  readonly worker: WorkerSettings
  readonly hasRetries: boolean
  /** Limits the bytes that a count, a page or a `clean()` with a limit may receive. */
  readonly isMetered?: boolean
  /** A change to the queue's topic on Sluice, which shortens its periods. */
  readonly topicSettings?: Readonly<Record<string, number>>
}

const JOBS_SHOWN_MAX = 4

/** Returns a step as one line. */
export function stepText(step: Step): string {
  const { kind, ...fields } = step
  if (step.kind !== 'add')
    return Object.keys(fields).length === 0 ? kind : `${kind} ${JSON.stringify(fields)}`
  const shown = step.jobs
    .slice(0, JOBS_SHOWN_MAX)
    .map(({ name, data, opts }) => `${name} (${data.outcomes.join(', ')}) ${JSON.stringify(opts)}`)
  const hiddenCount = step.jobs.length - shown.length
  return `add ${shown.join('; ')}${hiddenCount > 0 ? `; and ${hiddenCount} more` : ''}`
}
