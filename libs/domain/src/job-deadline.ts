import { asBuffer, type Clock, expiryTime, laterTime } from '@sluice/foundation'
import type { RecordData, RecordHeader } from './record-batch.js'

/** Its value is `at` as a decimal string, followed by a space and `doubtedAt` if that is set. */
export const DEADLINE_HEADER = 'sluice.deadline'
const HEADER_BYTES = Buffer.from(DEADLINE_HEADER)
/** Processes notice a clock jump, and its end, within this time of each other. */
const NOTICE_MS = 5000

/** A message's expiry as its producer gave it. At most one of the fields is set. */
export interface Expiry {
  /** Counted from when the message is due. */
  readonly expiresInMs?: number | undefined
  readonly expiresAt?: number | undefined
}

/** The time from which a job must not start, in milliseconds since the epoch. */
export interface Deadline {
  readonly at: number
  /** The time from which `at` was counted, if a jump forward was in doubt then. */
  readonly doubtedAt?: number | undefined
}

export function expiresAtOf({ expiresInMs, expiresAt }: Expiry, dueAt: number): number | undefined {
  return expiresInMs === undefined ? expiresAt : dueAt + expiresInMs
}

/** @param isDoubted whether `dueAt` lacks a jump forward that is in doubt */
export function deadlineHeaders(expiry: Expiry, dueAt: number, isDoubted = false): readonly RecordHeader[] {
  const at = expiresAtOf(expiry, dueAt)
  if (at === undefined) return []
  const text = isDoubted && expiry.expiresInMs !== undefined ? `${at} ${dueAt}` : String(at)
  return [{ key: DEADLINE_HEADER, value: Buffer.from(text) }]
}

/** Searches a record batch without decoding it, so a message's content can cause a false positive. */
export function mayHaveDeadlines(batch: Uint8Array): boolean {
  return asBuffer(batch).includes(HEADER_BYTES)
}

export function deadlineOf({ headers }: Pick<RecordData, 'headers'>): Deadline | undefined {
  const value = headers.find(({ key }) => key === DEADLINE_HEADER)?.value ?? undefined
  if (value === undefined) return undefined
  const [at, doubtedAt] = asBuffer(value).toString('latin1').split(' ').map(Number)
  return { at: at!, doubtedAt }
}

/**
 * Decides whether a waiting job can still start. It is `undecided` if that depends on an unconfirmed cluster time.
 * @param notBefore the end of its delay or backoff
 */
export function timelinessOf(
  deadlineAt: number,
  notBefore: number,
  clock: Clock,
): 'in-time' | 'late' | 'undecided' {
  if (deadlineAt > Math.max(laterTime(clock), notBefore)) return 'in-time'
  // A delay or backoff that began during the doubt may still be shortened.
  if (deadlineAt <= notBefore && clock.jump === undefined) return 'late'
  return deadlineAt <= (expiryTime(clock) ?? -Infinity) ? 'late' : 'undecided'
}

/** Adds the jump that was in doubt when the deadline was set, unless that has proved wrong. */
export function timeOfDeadline({ at, doubtedAt }: Deadline, clock: Clock): number {
  if (doubtedAt === undefined) return at
  const { jump, acceptedJumps = [] } = clock
  const isOpen = jump !== undefined && clock.now() - doubtedAt <= clock.monotonic() - jump.since + NOTICE_MS
  const missed = isOpen
    ? jump
    : acceptedJumps.find(({ from, to }) => from - NOTICE_MS < doubtedAt && doubtedAt <= to + NOTICE_MS)
  return at + Math.max(Math.ceil(missed?.sizeMs ?? 0), 0)
}
