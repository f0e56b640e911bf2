import type { LeaseAnswer, LeasedPart } from '@sluice/contracts'
import { invariant } from '@sluice/foundation'
import type { Lease, MoveOutcome } from '@sluice/partition'
import type { MessageRange } from './partition-reader.js'

/** Parts of one answer; more of them come with the next call. */
const PARTS_MAX = 256

/** What one call is given, in parts that were delivered equally often. */
export class LeasedMessages {
  liveCount = 0
  deadCount = 0
  bytes = 0
  /** The next message is delivered for the last time, and waits for a reader that has no others. */
  lastWaits = false
  readonly #parts: LeasedPart[] = []
  readonly #batches = new Set<Uint8Array>()
  readonly #planned: {
    readonly from: number
    readonly to: number
    readonly decided: Promise<MoveOutcome>
  }[] = []
  #skipped = 0

  get count(): number {
    return this.liveCount + this.deadCount
  }

  get isFull(): boolean {
    return this.#parts.length >= PARTS_MAX
  }

  add(
    { from, to, batches, count }: MessageRange,
    lease: {
      readonly earlier: Lease | undefined
      readonly now: number
      readonly skipped: number
      readonly isDead: boolean
      readonly decided: Promise<MoveOutcome>
    },
  ): void {
    const { earlier, now, skipped, isDead, decided } = lease
    this.#parts.push({
      ...{ from, to },
      deliveries: (earlier?.deliveries ?? 0) + 1,
      deliveredAt: [...(earlier?.deliveredAt ?? []), now],
      error: earlier?.error ?? '',
    })
    if (isDead) this.deadCount += count
    else this.liveCount += count
    this.#skipped += skipped
    for (const batch of batches) {
      if (!this.#batches.has(batch)) this.bytes += batch.length
      this.#batches.add(batch)
    }
    this.#planned.push({ from, to, decided })
  }

  /** Messages that wait for an earlier one of their key, or that were all compacted away. */
  setAside(
    { from, to }: { readonly from: number; readonly to: number },
    { skipped, decided }: { readonly skipped: number; readonly decided: Promise<MoveOutcome> },
  ): void {
    this.#skipped += skipped
    this.#planned.push({ from, to, decided })
  }

  /** @throws BrokerError when a lease may not have been committed */
  async committed(): Promise<void> {
    const outcomes = await Promise.allSettled(this.#planned.map(({ decided }) => decided))
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.status === 'rejected') throw outcome.reason
      const { from, to } = this.#planned[i]!
      invariant(
        outcome.value.from === from && outcome.value.to === to,
        'a lease is applied as it was planned',
      )
    }
  }

  answer(): LeaseAnswer {
    const { lastWaits } = this
    return { parts: this.#parts, skipped: this.#skipped, lastWaits, batches: [...this.#batches] }
  }
}
