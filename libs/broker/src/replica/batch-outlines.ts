import { baseOffsetOfBatch, BatchOutline } from '@sluice/domain'
import { binarySearch, processLocal } from '@sluice/foundation'

/** Per broker. An outline takes 8 bytes for each record. */
export const OUTLINE_BYTES_MAX = 32 * 1024 * 1024
/** A batch up to this size is read whole, so it needs no outline. */
export const SMALL_BATCH_BYTES = 8 * 1024

/** The outlines of all partitions, oldest first. */
const shared = processLocal(() => ({ owners: new Map<BatchOutline, BatchOutlines>(), sizeBytes: 0 }))

/**
 * The outlines of a partition's batches with prioritised jobs, with which its leader reads single records (ADR 83). An
 * outline may outlive its batch, because it then matches nothing that is read.
 *
 * The leader creates an outline while it files a batch. A job without an outline, or whose bytes do not match it, loads its
 * whole batch, which renews the outline or starts a repair. Batches up to 8 KiB are read whole.
 */
export class BatchOutlines {
  readonly #shared = shared()
  /** In offset order, without overlaps. */
  readonly #outlines: BatchOutline[] = []

  at(offset: number): BatchOutline | undefined {
    const outline = this.#outlines[this.#placeOf(offset)]
    return outline !== undefined && outline.baseOffset <= offset ? outline : undefined
  }

  /** Returns the outline of a batch, and keeps it unless the batch is small. Returns `undefined` if the batch is damaged. */
  add(batch: Uint8Array): BatchOutline | undefined {
    const known = this.at(baseOffsetOfBatch(batch))
    if (known?.describes(batch) === true) return known
    const outline = BatchOutline.of(batch)
    if (outline === undefined) return undefined
    const place = this.#placeOf(outline.baseOffset)
    this.#remove(
      place,
      binarySearch(this.#outlines, ({ baseOffset }) => baseOffset <= outline.lastOffset),
    )
    if (batch.length <= SMALL_BATCH_BYTES) return outline
    this.#outlines.splice(place, 0, outline)
    this.#shared.owners.set(outline, this)
    this.#shared.sizeBytes += outline.sizeBytes
    for (const [oldest, owner] of this.#shared.owners) {
      if (this.#shared.sizeBytes <= OUTLINE_BYTES_MAX) break
      const at = owner.#placeOf(oldest.baseOffset)
      owner.#remove(at, at + 1)
    }
    return outline
  }

  removeBefore(offset: number): void {
    this.#remove(0, this.#placeOf(offset))
  }

  #remove(from: number, to: number): void {
    for (const outline of this.#outlines.splice(from, to - from)) {
      this.#shared.owners.delete(outline)
      this.#shared.sizeBytes -= outline.sizeBytes
    }
  }

  /** Returns the index of the first outline that ends at or after an offset. */
  #placeOf(offset: number): number {
    return binarySearch(this.#outlines, ({ lastOffset }) => lastOffset < offset)
  }
}
