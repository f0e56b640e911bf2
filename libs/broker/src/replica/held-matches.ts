import { BrokerError, type FilterJson, FilterMatcher } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { HeldKey } from '@sluice/partition'

/** The leader must read a unique job's message or outcome before it can tell whether the job's key is free. */
export class UnreadHolder extends BrokerError {
  readonly row: HeldKey

  constructor(partition: string, row: HeldKey) {
    super(
      'OVERLOADED',
      `${partition} is still reading the previous job with this dedup key; retry with backoff`,
      {
        component: 'broker',
        outcome: 'no',
      },
    )
    this.row = row
  }
}

/** Remembers which of the filters of a topic's groups match the message of each held key. A new filter clears it. */
export class HeldMatches {
  #filters = new Map<FilterJson, { readonly bit: bigint; readonly matcher: FilterMatcher }>()
  #bits = new WeakMap<HeldKey, bigint>()

  /** Call it whenever the topic's groups may have changed. */
  update(state: MetadataState, topic: string): void {
    const filters = [...state.filteredConsumersOf(topic)].flatMap((id) => {
      const { groupName, leases } = state.consumer(id)!
      return groupName === undefined ? [] : leases!.filter!
    })
    if (filters.every((filter) => this.#filters.has(filter))) return
    this.#filters = new Map(
      filters.map((filter, i) => [filter, { bit: 1n << BigInt(i), matcher: new FilterMatcher(filter) }]),
    )
    this.#bits = new WeakMap()
  }

  /** Returns `undefined` until the key's message has been recorded. */
  of(row: HeldKey): ((filter: FilterJson) => boolean) | undefined {
    const bits = this.#bits.get(row)
    return bits === undefined ? undefined : (filter) => (bits & this.#filters.get(filter)!.bit) !== 0n
  }

  /** @param batch the batch with the key's offset, if it is stored. A deleted message matches no filter. */
  record(row: HeldKey, batch: Uint8Array | undefined): void {
    let bits = 0n
    if (batch !== undefined)
      for (const { bit, matcher } of this.#filters.values())
        matcher.scan(batch, row.offset, row.offset + 1, (_offset, mismatch) => {
          if (mismatch === undefined) bits |= bit
          return false
        })
    this.#bits.set(row, bits)
  }
}
