import { noteLimitReached } from '@sluice/foundation'
import { type BudgetHolder, type Holder, ProgressWatch, Usage } from '@sluice/service'

export interface MemoryHolder extends Holder, BudgetHolder {
  /** The bytes of an incomplete request that have not been read yet. */
  readonly missingBytes: number
  /** Called when the connection may read again. */
  resume(): void
}

/** A connection that holds fewer bytes may always read, so that heavy producers do not delay heartbeats and fetches. */
const EXEMPT_BYTES = 16 * 1024

/**
 * Bounds the request bytes of all connections together. Above the limit, only one of the connections that hold many bytes
 * may read: the one that has held them the longest. It can therefore complete its request, even if all the memory is in
 * incomplete ones. The largest tenant's bytes do not count against other tenants, so it cannot stall them.
 *
 * While that connection completes no request, the others can complete theirs in a reserve of the same size as the limit.
 * The newest go first, because the older ones may all be about to stall. Stalled connections are closed.
 */
export class RequestMemory {
  readonly #bytesMax: number
  readonly #held = new Usage()
  /** The holders that are not exempt, in the order in which they got their bytes. */
  readonly #heavy = new Set<MemoryHolder>()
  readonly #paused = new Set<MemoryHolder>()
  /** Each holder's part of the reserve. */
  readonly #reserved = new Usage()
  readonly #watch = new ProgressWatch(() => this.#tick())
  /** The oldest holder at the latest tick, unless it has completed a request since. */
  #slowOldest: MemoryHolder | undefined
  #isReserveOpen = false

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  add(holder: MemoryHolder, bytes: number): void {
    this.#change(holder, bytes)
  }

  /** Records that a request has ended, or with `Infinity`, that the connection has closed. */
  release(holder: MemoryHolder, bytes: number): void {
    if (holder === this.#slowOldest) {
      this.#slowOldest = undefined
      if (bytes !== Infinity) this.#isReserveOpen = false
    }
    const wasOldest = this.#paused.size > 0 && this.#oldest() === holder
    const wasHeavy = this.#heavy.delete(holder)
    this.#change(holder, -bytes)
    const freesReserve = wasHeavy && !this.#heavy.has(holder) && this.#reserved.heldBy(holder) > 0
    if (freesReserve) this.#reserved.add(holder, -Infinity)
    if (this.#paused.size === 0) return
    if (wasOldest || freesReserve || this.#held.total <= this.#bytesMax || this.#hasRoomBesideLargest(holder))
      this.#resumeSome()
    else if (!this.#heavy.has(holder) && this.#paused.delete(holder)) holder.resume()
  }

  /** Returns whether a connection may read more. If not, its `resume` is called later. */
  mayRead(holder: MemoryHolder): boolean {
    if (this.#mayRead(holder)) return true
    this.#paused.add(holder)
    this.#watch.start()
    return false
  }

  #mayRead(holder: MemoryHolder): boolean {
    return (
      this.#held.total <= this.#bytesMax ||
      !this.#heavy.has(holder) ||
      this.#oldest() === holder ||
      this.#hasRoomBesideLargest(holder) ||
      this.#reserveFor(holder)
    )
  }

  #hasRoomBesideLargest({ tenant }: MemoryHolder): boolean {
    const largest = this.#held.largest()
    return tenant !== largest.tenant && this.#held.total - largest.amount <= this.#bytesMax
  }

  /** Reserves the memory for a whole request. It gets at most half of what is free, which leaves room for smaller ones. */
  #reserveFor(holder: MemoryHolder): boolean {
    const { missingBytes } = holder
    if (missingBytes === 0) return false
    const neededBytes = this.#held.heldBy(holder) + missingBytes
    const ownBytes = this.#reserved.heldBy(holder)
    if (neededBytes <= ownBytes) return true
    if (!this.#isReserveOpen || neededBytes > (this.#bytesMax - this.#reserved.total + ownBytes) / 2)
      return false
    this.#reserved.add(holder, neededBytes - ownBytes)
    return true
  }

  #change(holder: MemoryHolder, bytes: number): void {
    if (this.#held.add(holder, bytes) >= EXEMPT_BYTES) this.#heavy.add(holder)
  }

  #resumeSome(): void {
    const paused = this.#isReserveOpen ? [...this.#paused].reverse() : [...this.#paused]
    for (const holder of paused) if (this.#mayRead(holder) && this.#paused.delete(holder)) holder.resume()
  }

  #tick(): boolean {
    const isShort = (): boolean => this.#held.total > this.#bytesMax
    for (const holder of this.#heavy) this.#watch.sample(holder)
    const oldest = this.#oldest()
    if (oldest !== undefined && oldest === this.#slowOldest) this.#isReserveOpen = true
    this.#slowOldest = oldest
    if (this.#isReserveOpen && this.#paused.size > 0)
      noteLimitReached({
        name: 'kafka_request_bytes',
        max: this.#bytesMax,
        remedy:
          'Large Kafka requests wait for memory. Look for a producer that is on a slow link, or that stalls.',
        onlyDelays: true,
      })
    for (const holder of [...this.#heavy].filter((one) => this.#watch.hasStalled(one)))
      if (isShort())
        holder.evict('The connection stalled while other clients were waiting for request memory.')
    this.#resumeSome()
    return isShort()
  }

  #oldest(): MemoryHolder | undefined {
    return this.#heavy.values().next().value
  }
}
