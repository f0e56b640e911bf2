import {
  appendTimeOf,
  type Deadline,
  deadlineOf,
  decodeRecords,
  mayHaveDeadlines,
  timeOfDeadline,
} from '@sluice/domain'
import { binarySearch, type Clock, expiryTime, laterTime } from '@sluice/foundation'
import type { MessageRange } from './gaps.js'

/** The messages [from, to), which have the same deadline. */
interface Run extends Deadline {
  readonly from: number
  to: number
  /**
   * The largest margin by which these messages may expire early: half of the time that they had left when they were
   * stored.
   */
  readonly marginMsMax: number
}

/** The largest batch that is searched again on every call, which costs less than caching that it has no deadlines. */
const SEARCHED_BYTES_MAX = 2048
const NONE: readonly Run[] = []
const known = new WeakMap<Uint8Array, readonly Run[]>()

export function hasDeadlines(batch: Uint8Array): boolean {
  return runsOf(batch).length > 0
}

export function deadlineAt(batch: Uint8Array, offset: number, clock: Clock): number | undefined {
  const deadline = deadlineIn(batch, offset)
  return deadline && timeOfDeadline(deadline, clock)
}

export function deadlineIn(batch: Uint8Array, offset: number): Deadline | undefined {
  const runs = runsOf(batch)
  const run = runs[binarySearch(runs, ({ to }) => to <= offset)]
  return run === undefined || offset < run.from ? undefined : run
}

/** Returns the offsets of the jobs that can neither start nor expire until the cluster time is confirmed. */
export function undecidedIn(range: MessageRange, clock: Clock): ReadonlySet<number> {
  if (clock.jump === undefined && expiryTime(clock) !== undefined) return new Set()
  const offsets = new Set(overdueIn(range, laterTime(clock), clock))
  for (const offset of overdueIn(range, expiryTime(clock) ?? -Infinity, clock)) offsets.delete(offset)
  return offsets
}

/**
 * Yields the offsets of a range's messages whose deadlines are at or before `time`, in order.
 * @param marginMs also includes a message with at most this much time left, capped at half the time that it had when it
 * was stored
 */
export function* overdueIn(
  { from, to, batches, gaps = [] }: MessageRange,
  time: number,
  clock: Clock,
  marginMs = 0,
): Generator<number, undefined> {
  let gap = 0
  for (const batch of batches) {
    const runs = runsOf(batch)
    for (let i = binarySearch(runs, (run) => run.to <= from); (runs[i]?.from ?? to) < to; i++) {
      const run = runs[i]!
      if (timeOfDeadline(run, clock) > time + Math.min(marginMs, run.marginMsMax)) continue
      for (let offset = Math.max(run.from, from); offset < Math.min(run.to, to); offset++) {
        while ((gaps[gap]?.to ?? Infinity) <= offset) gap++
        if (offset < (gaps[gap]?.from ?? Infinity)) yield offset
      }
    }
  }
}

function runsOf(batch: Uint8Array): readonly Run[] {
  if (batch.length <= SEARCHED_BYTES_MAX && !mayHaveDeadlines(batch)) return NONE
  let runs = known.get(batch)
  if (runs === undefined) known.set(batch, (runs = mayHaveDeadlines(batch) ? decodeRuns(batch) : NONE))
  return runs
}

function decodeRuns(batch: Uint8Array): readonly Run[] {
  const runs: Run[] = []
  const appendedAt = appendTimeOf(batch)
  for (const record of decodeRecords(batch)) {
    const deadline = deadlineOf(record)
    if (deadline === undefined) continue
    const { at, doubtedAt } = deadline
    const marginMsMax = Math.max(at - (appendedAt ?? record.timestamp), 0) / 2
    const last = runs.at(-1)
    if (last?.to === record.offset && last.at === at && last.doubtedAt === doubtedAt) last.to++
    else runs.push({ from: record.offset, to: record.offset + 1, at, doubtedAt, marginMsMax })
  }
  return runs
}
