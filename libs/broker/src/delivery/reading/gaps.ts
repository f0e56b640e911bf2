import { isAbortedGap, offsetsIn, readBatchHeader } from '@sluice/domain'

/** An offset range [from, to) without messages. */
export interface Gap {
  readonly from: number
  readonly to: number
  /**
   * Why the messages are missing. `removed` means compaction or a discard, so another replica or a backup may still have
   * them.
   */
  readonly cause: 'removed' | 'aborted' | 'filtered'
}

/** The messages at offsets [from, to), with the batches that contain them. */
export interface MessageRange {
  readonly from: number
  readonly to: number
  readonly batches: readonly Uint8Array[]
  /** The number of messages, which is less than `to - from` if the range has gaps. */
  readonly count: number
  /** The range's gaps. Only a filtered read sets them, because its batches do not show why a message is missing. */
  readonly gaps?: readonly Gap[]
  /** The size of the messages. It is set if the only batch is a stored one that the response must still cut down to them. */
  readonly uncutBytes?: number
  /** True if a filtered read has reached a limit of its work without finding a message. */
  readonly isLongGap?: boolean
}

/**
 * How many gaps one request skips. It then returns, and the read manager repeats it. A lease request counts only the
 * gaps that have aborted messages or `isLongGap`.
 */
export const GAPS_PER_REQUEST = 8

/** Returns the gaps of a range, in offset order. */
export function gapsIn({ from, to, batches, count, gaps: known }: MessageRange): readonly Gap[] {
  if (known !== undefined) return known
  if (count === to - from) return []
  const gaps: Gap[] = []
  let next = from
  for (const batch of batches) {
    if (isAbortedGap(batch)) {
      const { baseOffset, lastOffsetDelta } = readBatchHeader(batch)
      const start = Math.max(baseOffset, next)
      const end = Math.min(baseOffset + lastOffsetDelta + 1, to)
      if (start >= end) continue
      addGap(gaps, { from: next, to: start, cause: 'removed' })
      addGap(gaps, { from: start, to: end, cause: 'aborted' })
      next = end
    } else
      for (const offset of offsetsIn(batch, next, to)) {
        if (offset > next) addGap(gaps, { from: next, to: offset, cause: 'removed' })
        next = offset + 1
      }
  }
  addGap(gaps, { from: next, to, cause: 'removed' })
  return gaps
}

/** Returns the offsets of a range's messages. */
export function offsetsOf(range: MessageRange): readonly number[] {
  const offsets: number[] = []
  let offset = range.from
  for (const gap of [...gapsIn(range), { from: range.to, to: range.to }]) {
    while (offset < gap.from) offsets.push(offset++)
    offset = gap.to
  }
  return offsets
}

/**
 * Appends a gap, or merges it into the last gap if that is adjacent and has the same cause. It ignores an empty gap.
 */
export function addGap(gaps: Gap[], gap: Gap): void {
  if (gap.from >= gap.to) return
  const last = gaps.at(-1)
  if (last?.to === gap.from && last.cause === gap.cause) gaps[gaps.length - 1] = { ...last, to: gap.to }
  else gaps.push(gap)
}
