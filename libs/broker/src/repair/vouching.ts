import { BrokerError } from '@sluice/domain'
import type { Stores } from '@sluice/persistence'

export const IN_REPAIR = 'the replica is being repaired'

/**
 * Keeps a replica from voting with its state, or serving it, during a repair. A discarded table is empty and matches
 * its proof, so reading it does not fail.
 */
export class Vouching {
  /** Returns true while a salvage may discard the partition's state, or a copy is about to replace it. */
  readonly isRepairing: (groupId: number) => boolean
  readonly #stores: Pick<Stores, 'rewrites'>

  constructor(stores: Pick<Stores, 'rewrites'>, isRepairing: (groupId: number) => boolean) {
    this.#stores = stores
    this.isRepairing = isRepairing
  }

  /** Returns the result of `read`. @throws BrokerError STORAGE_FAILED unless the replica vouches for its state */
  async read<T>(groupId: number, read: () => Promise<T>): Promise<T> {
    const wasRepairing = this.isRepairing(groupId)
    const result = await read()
    if (wasRepairing || this.isRepairing(groupId) || (await this.#stores.rewrites.isDiscarded(groupId)))
      throw new BrokerError('STORAGE_FAILED', IN_REPAIR, { component: 'broker', outcome: 'no' })
    return result
  }
}
