import type { LeasedPart } from '@sluice/contracts'
import { endOffsetOfBatch, sliceBatch } from '@sluice/domain'

/** Messages of a lease response that have the same history. */
export interface ResponsePart {
  readonly part: LeasedPart
  readonly batches: readonly Uint8Array[]
  readonly canExpire: boolean
  /**
   * True if the part's only batch is a whole stored one, which must still be cut down to the part's messages. Those are
   * all first deliveries.
   */
  readonly isUncut?: boolean
}

/**
 * Cuts the batch of each `isUncut` part down to the part's messages. Neighbouring parts of one batch become one part
 * with gaps, because a batch for each scattered message costs several times as much.
 * @param parts in offset order
 */
export function cutParts(parts: readonly ResponsePart[]): readonly ResponsePart[] {
  const cut: ResponsePart[] = []
  // The end of the whole batches so far. No parts are joined before it: a read manager decodes a part from the first
  // batch that covers it, and would take a whole batch's messages for the joined part's gaps.
  let coveredTo = 0
  for (let i = 0; i < parts.length;) {
    const first = parts[i]!
    if (first.isUncut !== true) {
      coveredTo = Math.max(coveredTo, endOffsetOfBatch(first.batches.at(-1)!))
      cut.push(parts[i++]!)
      continue
    }
    const { from } = first.part
    const offsets: number[] = []
    do {
      const { part } = parts[i++]!
      for (let offset = part.from; offset < part.to; offset++) offsets.push(offset)
    } while (from >= coveredTo && mayJoin(first, parts[i]))
    const to = offsets.at(-1)! + 1
    cut.push({
      part: { ...first.part, to },
      batches: [sliceBatch(first.batches[0]!, from, to - from, offsets)],
      canExpire: first.canExpire,
    })
  }
  return cut
}

function mayJoin(first: ResponsePart, next: ResponsePart | undefined): boolean {
  return (
    next?.isUncut === true &&
    next.batches[0] === first.batches[0] &&
    next.part.runsAlone === first.part.runsAlone
  )
}
