import type { OpenTransaction, PartitionState } from '@sluice/partition'

/** Documented in `PartitionReplica`. */
interface Replica {
  readonly committed: Pick<PartitionState, 'transactions'>
}

/** Queries a replica's Kafka transactions, without uncommitted proposals. */
export class ReplicaTransactions {
  readonly #replica: Replica

  constructor(replica: Replica) {
    this.#replica = replica
  }

  get abortedCount(): number {
    return this.#replica.committed.transactions?.abortedCount ?? 0
  }

  open(): OpenTransaction[] {
    return this.#replica.committed.transactions?.open() ?? []
  }

  isAborted(producerId: bigint, offset: number): boolean {
    return this.#replica.committed.transactions?.isAborted(producerId, offset) === true
  }

  hasAborted(from: number, to: number): boolean {
    return this.#replica.committed.transactions?.hasAborted(from, to) === true
  }
}
