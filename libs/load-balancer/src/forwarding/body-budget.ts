import { BrokerError } from '@sluice/domain'
import { ByteBudget, noteLimitReached } from '@sluice/foundation'
import { type BudgetHolder, ProgressWatch } from '@sluice/service'

const EVICTION_REASON = 'the upload stalled while other requests needed its memory'

/** The memory of large request bodies. A body that does not fit takes the place of stalled uploads. */
export class BodyBudget {
  /** The holders whose bodies are incomplete, the oldest first. Each removes itself. */
  readonly #uploads = new Set<BudgetHolder>()
  readonly #bytes: ByteBudget
  readonly #watch = new ProgressWatch(() => {
    for (const upload of this.#uploads) this.#watch.sample(upload)
    return this.#uploads.size > 0
  })

  constructor(bytesMax: number) {
    this.#bytes = new ByteBudget(bytesMax)
  }

  get usedBytes(): number {
    return this.#bytes.usedBytes
  }

  /** Evicts stalled uploads other than `taker` until the bytes fit, and returns whether they do. */
  makeRoom(bytes: number, taker?: BudgetHolder): boolean {
    for (const upload of this.#uploads) {
      if (this.#bytes.hasRoom(bytes)) return true
      if (upload !== taker && this.#watch.hasStalled(upload)) upload.evict(EVICTION_REASON)
    }
    return this.#bytes.hasRoom(bytes)
  }

  /** @param upload the holder of an incomplete body, which can be evicted until `endUpload` */
  take(bytes: number, upload?: BudgetHolder): boolean {
    if (!this.makeRoom(bytes, upload)) return false
    if (upload !== undefined) {
      this.#uploads.add(upload)
      this.#watch.start()
    }
    return this.#bytes.take(bytes)
  }

  endUpload(upload: BudgetHolder): void {
    this.#uploads.delete(upload)
  }

  release(bytes: number): void {
    this.#bytes.release(bytes)
  }

  /** Reports the limit, and returns the error for a body that does not fit. */
  rejection(): BrokerError {
    noteLimitReached({
      name: 'body_bytes',
      max: this.#bytes.bytesMax,
      remedy:
        'Further request bodies above 64 KiB fail with OVERLOADED. Add a load balancer, or raise LOAD_BALANCER_BODIES_BYTES_MAX.',
    })
    return new BrokerError(
      'OVERLOADED',
      `the load balancer is already buffering ${this.usedBytes} bytes of request bodies; retry later`,
      { component: 'load-balancer' },
    )
  }
}
