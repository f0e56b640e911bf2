import { padded, viewOf } from './format.js'

export class Slab {
  readonly bytes: Uint8Array
  readonly view: DataView

  constructor(sizeBytes: number) {
    this.bytes = new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer)
    this.view = viewOf(this.bytes)
  }
}

const SLAB_BYTES_MAX = 4 * 1024 * 1024
const SLAB_BYTES_MIN = 64 * 1024
const KEPT_MAX = 2

/** A pool of reusable buffers of one size, for encoding batches. A batch that needs a larger buffer gets a new one. */
export class SlabPool {
  readonly #slabBytes: number
  readonly #free: Slab[] = []

  constructor(segmentBytes: number) {
    this.#slabBytes = Math.min(SLAB_BYTES_MAX, Math.max(SLAB_BYTES_MIN, segmentBytes))
  }

  take(sizeBytes: number): Slab {
    if (padded(sizeBytes) > this.#slabBytes) return new Slab(padded(sizeBytes))
    return this.#free.pop() ?? new Slab(this.#slabBytes)
  }

  release(slab: Slab): void {
    if (slab.bytes.length === this.#slabBytes && this.#free.length < KEPT_MAX) this.#free.push(slab)
  }
}
