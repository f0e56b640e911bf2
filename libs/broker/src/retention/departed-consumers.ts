import { BrokerError } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { PartitionReplica } from '../replica/partition-replica.js'

interface DepartedConsumersParts {
  readonly metadata: () => Pick<MetadataState, 'wasDeregistered' | 'departedConsumerCount'>
}

/** Per run and partition. */
const DELETIONS_MAX = 1000
const CHECKED_AT_ONCE = 50_000

/** A scan of a partition's cursors, which may take several runs. */
interface Scan {
  /** The numbers of departed consumers and of cursors when the scan began. */
  readonly counts: string
  remaining: Iterator<number> | undefined
  isClean: boolean
}

/**
 * Deletes the cursors of deregistered consumers. A request that was in flight, such as an acknowledgement, can recreate
 * a cursor; the next round deletes it again.
 */
export class DepartedConsumers {
  readonly #parts: DepartedConsumersParts
  readonly #scans = new WeakMap<PartitionReplica, Scan>()

  constructor(parts: DepartedConsumersParts) {
    this.#parts = parts
  }

  async forget(replicas: readonly PartitionReplica[], signal: AbortSignal): Promise<void> {
    const task = new Task('cleanup of deregistered consumers')
    for (const replica of replicas) {
      if (signal.aborted) return
      if (!replica.isLeading) {
        this.#scans.delete(replica)
        continue
      }
      const scan = this.#scanOf(replica)
      if (scan.remaining === undefined) continue
      if (task.isDue(replica.consumers.count)) await task.yield()
      const departed = this.#departedIn(scan)
      try {
        await Promise.all(
          departed.map((consumerId) => replica.leader().updateConsumer({ kind: 'forget', consumerId })),
        )
      } catch (error) {
        // A leader change or an overloaded partition must not delay the other partitions.
        if (!(error instanceof BrokerError)) throw error
      }
    }
  }

  #departedIn(scan: Scan): readonly number[] {
    const metadata = this.#parts.metadata()
    const departed: number[] = []
    for (
      let count = 0;
      scan.remaining && count < CHECKED_AT_ONCE && departed.length < DELETIONS_MAX;
      count++
    ) {
      const next = scan.remaining.next()
      if (next.done === true) scan.remaining = undefined
      else if (metadata.wasDeregistered(next.value)) departed.push(next.value)
    }
    scan.isClean &&= departed.length === 0
    return departed
  }

  /** After a scan that found nothing, the next one starts only when a consumer has departed or a cursor was added. */
  #scanOf(replica: PartitionReplica): Scan {
    const counts = `${this.#parts.metadata().departedConsumerCount}/${replica.consumers.count}`
    const known = this.#scans.get(replica)
    if (known && (known.remaining !== undefined || (known.isClean && known.counts === counts))) return known
    const scan = { counts, remaining: replica.consumers.ids()[Symbol.iterator](), isClean: true }
    this.#scans.set(replica, scan)
    return scan
  }
}
