import { binarySearch } from '@sluice/foundation'

interface Letter {
  readonly originalOffset: number
}

const BLOCK_COUNT = 256
/** The lowest and highest original offset in each full block of a list. */
const spansOfLists = new WeakMap<readonly Letter[], (readonly [low: number, high: number])[]>()

/**
 * Searches a list that only grows for the dead letters of some jobs, as steps of a task. Jobs fail roughly in offset order,
 * so it skips most blocks of the list, and needs no memory for each dead letter.
 * @param offsets the jobs' offsets, which ascend
 */
export function* lettersAt<One extends Letter>(
  letters: readonly One[],
  offsets: readonly number[],
): Generator<number, readonly One[]> {
  const spans = spansOfLists.get(letters) ?? []
  spansOfLists.set(letters, spans)
  const hasOffsetIn = (low: number, high: number): boolean =>
    (offsets[binarySearch(offsets, (offset) => offset < low)] ?? Infinity) <= high
  const found: One[] = []
  for (let start = 0, place = 0; start < letters.length; start += BLOCK_COUNT, place++) {
    const span = spans[place]
    if (span !== undefined && !hasOffsetIn(...span)) continue
    const block = letters.slice(start, start + BLOCK_COUNT)
    const originals = block.map(({ originalOffset }) => originalOffset).filter(Number.isFinite)
    if (block.length === BLOCK_COUNT) spans[place] = [Math.min(...originals), Math.max(...originals)]
    found.push(...block.filter(({ originalOffset }) => hasOffsetIn(originalOffset, originalOffset)))
    yield BLOCK_COUNT
  }
  return found
}
