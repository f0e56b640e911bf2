import type { LeaseRequest } from '@sluice/contracts'
import type { LeaseTerms } from '@sluice/domain'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import type { ConsumerFilters } from '../filters/consumer-filters.js'
import { KeyQueue } from './key-queue.js'
import type { PartitionFilter } from '../filters/partition-filter.js'
import type { PartitionReader } from '../reading/partition-reader.js'

/**
 * Once this many new messages are waiting, they are filed (added to their keys' lists) in the background. With fewer,
 * the next lease request files them, in the log entry of its lease.
 */
const FILED_AHEAD_MIN = 256

export type TermsOf = (consumerId: number) => LeaseTerms | undefined
type Asker = Pick<LeaseRequest, 'consumerId'> & Partial<Pick<LeaseRequest, 'order' | 'keyLimits'>>

/** The key queues of the partitions that a broker leads. They end with the Raft term. */
export class KeyQueues {
  readonly #reader: PartitionReader
  readonly #termsOf: TermsOf
  readonly #filters: ConsumerFilters
  readonly #byTerm = new WeakMap<PartitionLeader, Map<number, KeyQueue>>()

  constructor(reader: PartitionReader, termsOf: TermsOf, filters: ConsumerFilters) {
    this.#filters = filters
    this.#reader = reader
    this.#termsOf = termsOf
  }

  /**
   * Returns a consumer's key queue, or `undefined` if it has none and needs none. A consumer needs one with fair order
   * or a rate limit per key, and while messages that were filed under such a limit still need their turns.
   * @throws BrokerError NOT_LEADER
   */
  of(leader: PartitionLeader, asker: Asker): KeyQueue | undefined {
    leader.checkCurrent()
    const known = this.#byTerm.get(leader)?.get(asker.consumerId)
    const queue = known ?? (this.#isNeeded(leader, asker) ? this.#open(leader, asker) : undefined)
    if (asker.keyLimits !== undefined) queue?.requested(asker.keyLimits)
    return queue
  }

  /**
   * Resumes adding new messages to their keys' lists after a failover or a seek, and frees the queues and permits that
   * are no longer needed.
   */
  maintain(leader: PartitionLeader): void {
    for (const consumerId of leader.replica.consumers.leasingIds()) this.of(leader, { consumerId })
    const queues = this.#byTerm.get(leader)
    if (queues === undefined) return
    for (const [consumerId, queue] of queues)
      if (queue.isRequested || this.#isNeeded(leader, { consumerId })) {
        queue.update()
        fileAhead(queue)
      } else queues.delete(consumerId)
  }

  checkConsistency(leader: PartitionLeader): void {
    for (const queue of this.#byTerm.get(leader)?.values() ?? []) queue.rotation.checkConsistency()
  }

  #isNeeded(leader: PartitionLeader, asker: Asker): boolean {
    const terms = this.#termsOf(asker.consumerId)
    const order = terms?.order ?? asker.order
    if (order !== 'key') return order === 'fair'
    if ((terms?.keyRateLimit ?? asker.keyLimits) !== undefined) return true
    // The queue is still needed after its rate limit is removed, while messages without a key remain in the list of the
    // fair key that they share.
    return leader.proposedLeases(asker.consumerId).keyed.hasFairKeys
  }

  #open(leader: PartitionLeader, { consumerId, order }: Asker): KeyQueue {
    const terms = (): LeaseTerms | undefined => this.#termsOf(consumerId)
    const isFair = (terms()?.order ?? order) === 'fair'
    const filter = (): PartitionFilter | undefined => this.#filters.of(leader, consumerId)
    const queue = new KeyQueue({ leader, reader: this.#reader, filter, consumerId, isFair, terms })
    const queues = this.#byTerm.get(leader) ?? this.#watch(leader)
    queues.set(consumerId, queue)
    return queue
  }

  #watch(leader: PartitionLeader): Map<number, KeyQueue> {
    const queues = new Map<number, KeyQueue>()
    this.#byTerm.set(leader, queues)
    leader.onAdvance(() => {
      if (leader.isCurrent) queues.forEach(fileAhead)
    })
    return queues
  }
}

function fileAhead(queue: KeyQueue): void {
  // `maintain` retries after a failure, and lease requests report it.
  if (queue.unfiledCount >= FILED_AHEAD_MIN) queue.catchUp(FILED_AHEAD_MIN).catch(() => undefined)
}
