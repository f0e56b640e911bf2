/*
 * An outcome is stored as a line break and a JSON array in ASCII, without its trailing empty fields:
 *
 *     [offset, at, timestamp, state, attempts, text, worker, progress]
 *
 * The state `no-result` is a completed job whose text is its `resultError`.
 */
import { escapeNonAscii } from '@sluice/foundation'

/** How a job ended. */
export interface JobOutcome {
  readonly offset: number
  /** When the job ended on the leader's clock, in milliseconds since the epoch. */
  readonly at: number
  /** The message's timestamp, which identifies the job after the message is deleted. */
  readonly timestamp: number
  readonly state: 'completed' | 'no-result' | 'failed' | 'cancelled'
  readonly attempts: number
  /** The result of a completed job as JSON, or the last error. Like the following fields, it can be empty. */
  readonly text: string
  readonly worker: string
  readonly progress: string
}

type Fields = [number, number, number, JobOutcome['state'], number, string?, string?, string?]

export function lineOf({
  offset,
  at,
  timestamp,
  state,
  attempts,
  text,
  worker,
  progress,
}: JobOutcome): string {
  const fields: Fields = [offset, at, timestamp, state, attempts, text, worker, progress]
  while (fields.at(-1) === '') fields.pop()
  return `\n${escapeNonAscii(JSON.stringify(fields))}`
}

/** The lines have no line breaks. */
export function linesOf(text: string): readonly string[] {
  return text.split('\n').slice(1)
}

export function findLine(text: string, offset: number): string | undefined {
  const start = text.indexOf(`\n[${offset},`) + 1
  if (start === 0) return undefined
  const end = text.indexOf('\n', start)
  return text.slice(start, end === -1 ? undefined : end)
}

export function parseLine(line: string): JobOutcome {
  const [offset, at, timestamp, state, attempts, text = '', worker = '', progress = ''] = JSON.parse(
    line,
  ) as Fields
  return { offset, at, timestamp, state, attempts, text, worker, progress }
}

/** Much faster than `parseLine`. */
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
