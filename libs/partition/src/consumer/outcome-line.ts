/*
 * An outcome is stored as a line break and a JSON array in ASCII, without its trailing empty fields:
 *
 *     [offset, at, timestamp, state, attempts, text, worker, progress, sequence, startedAt, lastError]
 *
 * Only the lines of an `OutcomeLog` have the last three fields. The view `finished_jobs` reads this format too.
 * The state `no-result` is a completed job whose text is its `resultError`.
 */
import { FIRST_OUTCOME_SEQUENCE, type OutcomeSequence } from '@sluice/domain'
import { escapeNonAscii } from '@sluice/foundation'

/** The number of consecutive offsets in one page. It is part of the stored format. */
export const PAGE_OFFSETS = 32

/** A consumer's row in the table `job_outcomes`, which covers `PAGE_OFFSETS` consecutive offsets. */
export interface OutcomePage {
  readonly from: number
  /**
   * The bitmap of the page's cancelled offsets as a decimal integer, or at feature level 6 the lines of its outcomes.
   * In a flush, an empty text deletes the page.
   */
  readonly text: string
  /** The page's failure marks, from feature level 10 on. Absent if no bit is set. */
  readonly marks?: MarkBits
}

/** The failure marks of one page, as one bitmap for each mark. Bit n stands for the page's offset `from + n`. */
export interface MarkBits {
  /** The job was discarded after it had failed or completed, so any dead letter of it must be removed. */
  readonly discarded: number
  /**
   * The job's failed outcome was removed because its dead letter was gone, so the job is `unknown`. If the dead letter
   * is found to be stored after all, the job becomes `failed` again.
   */
  readonly dropped: number
  /** A redrive has begun to republish the job's dead letter, so the job can no longer be discarded. */
  readonly claimed: number
  /**
   * The offset after a _run_: consecutive pages whose jobs are all discarded, and have no other mark. Only a run's
   * first page is stored, and only it has this field.
   */
  readonly runEnd?: number
}

export const pageStartOf = (offset: number): number => offset - (offset % PAGE_OFFSETS)

/** How a job ended. */
export interface JobOutcome {
  readonly offset: number
  /** When the job ended on the leader's clock, in milliseconds since the epoch. */
  readonly at: number
  /** The message's timestamp, which identifies the job after the message is deleted. */
  readonly timestamp: number
  readonly state: 'completed' | 'no-result' | 'failed' | 'cancelled'
  readonly attempts: number
  /**
   * For `completed`, the result as JSON. For `no-result`, the reason why there is none. Otherwise, the last error. Like
   * `worker` and `progress`, it can be empty.
   */
  readonly text: string
  readonly worker: string
  readonly progress: string
  /** When the last attempt was delivered, or 0 if that is not known. */
  readonly startedAt: number
  /** The error of the last attempt, if the job has missed its deadline since. */
  readonly lastError?: string
}

export interface LoggedOutcome extends JobOutcome {
  /** Its position in the consumer's `OutcomeLog`. */
  readonly sequence: OutcomeSequence
}

type Fields = [
  number,
  number,
  number,
  JobOutcome['state'],
  number,
  string?,
  string?,
  string?,
  OutcomeSequence?,
  number?,
  string?,
]

export function lineOf({
  offset,
  at,
  timestamp,
  state,
  attempts,
  text,
  worker,
  progress,
  sequence,
  startedAt,
  lastError = '',
}: JobOutcome & { readonly sequence?: OutcomeSequence }): string {
  const fields: Fields = [offset, at, timestamp, state, attempts, text, worker, progress]
  if (sequence !== undefined) fields.push(sequence, startedAt, lastError)
  while (fields.at(-1) === '') fields.pop()
  return `\n${escapeNonAscii(JSON.stringify(fields))}`
}

/**
 * Splits a stored text into the lines of its outcomes. Each line starts with a line break, which is removed, so the
 * empty string before the first is dropped.
 */
export function linesOf(text: string): readonly string[] {
  return text.split('\n').slice(1)
}

export function findLine(text: string, offset: number): string | undefined {
  const start = text.indexOf(`\n[${offset},`) + 1
  if (start === 0) return undefined
  const end = text.indexOf('\n', start)
  return text.slice(start, end === -1 ? undefined : end)
}

export function parseLine(line: string): LoggedOutcome {
  const fields = JSON.parse(line) as Fields
  const [
    offset,
    at,
    timestamp,
    state,
    attempts,
    text = '',
    worker = '',
    progress = '',
    sequence = FIRST_OUTCOME_SEQUENCE,
    startedAt = 0,
    lastError,
  ] = fields
  const outcome = { offset, at, timestamp, state, attempts, text, worker, progress, startedAt, sequence }
  return lastError === undefined ? outcome : { ...outcome, lastError }
}

export function encodeOutcomes(outcomes: readonly LoggedOutcome[]): string {
  return outcomes.map(lineOf).join('')
}

export function decodeOutcomes(text: string): readonly LoggedOutcome[] {
  return linesOf(text).map(parseLine)
}

/** Reads only the offset, the time and the state of a line, which is much faster than `parseLine`. */
export function headOf(line: string): {
  readonly offset: number
  readonly at: number
  readonly state: string
} {
  const first = line.indexOf(',')
  const second = line.indexOf(',', first + 1)
  const start = line.indexOf('"', second) + 1
  return {
    offset: Number(line.slice(1, first)),
    at: Number(line.slice(first + 1, second)),
    state: line.slice(start, line.indexOf('"', start)),
  }
}
