import type { JobProgress } from 'bullmq'
import type { WorkersRule } from '../rules/keep.js'

/** BullMQ's view of a job's attempts, as of the last attempt that did not complete the job. */
export interface History {
  readonly made: number
  readonly started: number
  readonly stalls: number
  /** Whether that attempt ended because its lock expired or its worker was closed by force. */
  readonly endedInStall?: boolean
  readonly failedReason?: string | undefined
  /** The JSON of an array with one stack trace for each failure. */
  readonly stacktrace?: string | undefined
  /** When that attempt started, in milliseconds since the epoch. Version 0.9.0 does not store it. */
  readonly processedOn?: number | undefined
  /** The backoff after that attempt. */
  readonly delayMs?: number | undefined
  /** How often `retry()` has been called for the job. Version 0.9.0 does not store it. */
  readonly retries?: number | undefined
}

interface Client {
  readonly name: string
  readonly expiresAt: number
  /** The host name and process id. Version 0.9.0 stores neither this nor `openedAt`. */
  readonly addr?: string
  readonly openedAt?: number
}

/** The name of a field in BullMQ's queue metadata, as BullMQ has passed it. The backend stores such a field without interpreting it. */
export type MetaField = string & { readonly brand: 'MetaField' }

interface Note<Value> {
  /** Never set. It only carries the type of the note's value. */
  readonly value?: Value
  readonly writtenBy: string
  readonly deletedBy: string
}

const note = <Value>(row: Note<Value>): Note<Value> => row

const SWEEP = 'Housekeeping, once the job is gone, or once it has finished and the notes are crowded'
const NEVER = 'Nothing. A queue has at most one such note.'
const HIDING = 'Version 0.9.0, and 0.10.0 below feature level 11'
const FLAGGING = 'Versions 0.9.0 and 0.10.0'
const META = 'removeQueueMetaFields() and obliterate()'

/**
 * Every note, by its message key `<kind>/<name>`, where `<job>` stands for a receipt id. The message value is JSON, and a
 * tombstone deletes the note. Released versions read and write these notes, so a key or a value never changes its form or
 * its meaning. A new note needs a row in `docs/internals/versioning.md`.
 */
const NOTES = {
  /** The JSON of the job's current data. */
  'data/<job>': note<string>({
    writtenBy: 'updateData()',
    deletedBy: 'Housekeeping, once the job is gone, or once it has completed and the notes are crowded',
  }),
  /** Progress that overrides the broker's value. */
  'progress/<job>': note<JobProgress>({
    writtenBy:
      'endAttempt(), and updateProgress() for a value that a lease cannot store, or a job that does not run in this process',
    deletedBy: SWEEP,
  }),
  'history/<job>': note<History>({
    writtenBy: 'endAttempt(), and the retry of a failed job',
    deletedBy: SWEEP,
  }),
  /** The JSON of a result that an ack cannot store. */
  'result/<job>': note<string>({ writtenBy: 'complete()', deletedBy: SWEEP }),
  /** The end of a backoff that is too long for a nack, in milliseconds since the epoch. */
  'dueAt/<job>': note<number>({
    writtenBy: 'endAttempt()',
    deletedBy: `promote(), promoteJobs(), and ${SWEEP}`,
  }),
  /** The job's delay, which overrides its option `delay`. */
  'delayMs/<job>': note<number>({
    writtenBy: 'changeDelay(), and add() with deduplication.reschedule',
    deletedBy: SWEEP,
  }),
  /** Hides one completed job. */
  'removed/<job>': note<true>({
    writtenBy: HIDING,
    deletedBy: 'ConvertingStore, and Housekeeping once the job is gone',
  }),

  /** The workers' `removeOnComplete`, which applies to jobs without their own. */
  'keep/completed': note<WorkersRule>({ writtenBy: 'recordRule()', deletedBy: NEVER }),
  /** The workers' `removeOnFail`, which applies to jobs without their own. */
  'keep/failed': note<WorkersRule>({ writtenBy: 'recordRule()', deletedBy: NEVER }),

  /** Tells workers to check the group's pause before they start a prefetched job. */
  'flag/paused': note<true>({
    writtenBy: 'pause()',
    deletedBy: 'resume(), and a Feed that finds the group resumed',
  }),
  /** Records that the queue has had jobs with a priority. This version ignores it. */
  'flag/priorities': note<true>({ writtenBy: FLAGGING, deletedBy: NEVER }),
  /** Tells `ConvertingStore` to scan the completed jobs for those that their rule has hidden. */
  'flag/removeOnComplete': note<true>({ writtenBy: FLAGGING, deletedBy: NEVER }),

  /** Hides the jobs that completed before this time, in milliseconds since the epoch. */
  'time/cleanedBefore': note<number>({ writtenBy: HIDING, deletedBy: NEVER }),
  /**
   * The progress of turning hidden jobs into discards: the `time/cleanedBefore` that has been applied, the latest
   * scanned finish time, and the time of that scan. All are in milliseconds since the epoch.
   */
  'converted/completed': note<Record<'cleanedBefore' | 'scannedTo' | 'checkedAt', number>>({
    writtenBy: 'ConvertingStore',
    deletedBy: NEVER,
  }),
  /** The time until which workers start no job, in milliseconds since the epoch. */
  'time/limitedUntil': note<number>({
    writtenBy: 'setRateLimit()',
    deletedBy: 'removeRateLimitKey() and obliterate()',
  }),

  /** The workers' `limiter` in jobs per second, or 0 for none. */
  'rate/limiter': note<number>({ writtenBy: 'recordLimiter()', deletedBy: NEVER }),

  /** The number of jobs that the global rate limit allows in each period. */
  'meta/max': note<string>({ writtenBy: 'setQueueMeta(), for setGlobalRateLimit()', deletedBy: META }),
  /** The period of the global rate limit, in milliseconds. */
  'meta/duration': note<string>({
    writtenBy: 'setQueueMeta(), for setGlobalRateLimit()',
    deletedBy: META,
  }),
  /** Any other field of BullMQ's queue metadata, such as `version` and `opts.maxLenEvents`. */
  'meta/<field>': note<string>({ writtenBy: 'setQueueMeta()', deletedBy: META }),

  /** An open `Worker` or `QueueEvents`, by a random id and `CLIENT_SUFFIX`. */
  'client/<id>': note<Client>({
    writtenBy: 'Presence, every 30 seconds',
    deletedBy: 'Presence when it closes, and Housekeeping after expiresAt',
  }),
}

type Key = keyof typeof NOTES
type KindOf<Pattern> = Pattern extends `${infer Kind}/${string}` ? Kind : never
type NameOf<Pattern> = Pattern extends `${string}/<field>`
  ? MetaField
  : Pattern extends `${string}/<${string}>`
    ? string
    : Pattern extends `${string}/${infer Name}`
      ? Name
      : never
type ValueOf<Row> = Row extends Note<infer Value> ? Value : never

export type NoteKind = KindOf<Key>
/** The names that the table allows for a kind. Any other name is a type error. */
export type NoteName<Kind extends NoteKind> = NameOf<Extract<Key, `${Kind}/${string}`>> & string
export type NoteValue<Kind extends NoteKind> = ValueOf<(typeof NOTES)[Extract<Key, `${Kind}/${string}`>]>

/** The kinds of notes that belong to one job. */
export const JOB_NOTES = Object.keys(NOTES).flatMap((key) =>
  key.endsWith('/<job>') ? (key.slice(0, key.indexOf('/')) as KindOf<Extract<Key, `${string}/<job>`>>) : [],
)
