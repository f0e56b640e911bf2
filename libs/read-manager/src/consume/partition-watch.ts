import type { LeaseClient, PartitionClient, RetryBudget } from '@sluice/broker-client'
import { BrokerError, toGroupId } from '@sluice/domain'
import { TurnoverList } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'

/**
 * Long-polls a partition's leader for a number that only grows, such as the partition's end offset. Returns that number
 * once it exceeds `mark`, or after `waitMs`.
 */
type Poll = (
  mark: number,
  options: { readonly waitMs: number; readonly signal: AbortSignal },
) => Promise<number>

interface Waiter {
  readonly mark: number
  readonly wake: () => void
  leave: () => void
}

interface Watch {
  readonly waiters: TurnoverList<Waiter>
  reached: number
}

/** A leader that hangs ends a poll earlier, because its connection falls silent. */
const POLL_MS = 20_000
const RETRY_MS = 200

/**
 * Wakes requests that wait for messages in a partition. Requests that wait for the same condition share one long poll
 * to the broker. Each method returns a function that ends the wait.
 */
export class PartitionWatch {
  readonly #partitions: Pick<PartitionClient, 'awaitEnd'>
  readonly #leaseClient: Pick<LeaseClient, 'awaitLease'>
  readonly #retries: RetryBudget
  readonly #watches = new Map<number | string, Watch>()
  readonly #closing = new AbortController()
  readonly #running = new Set<Promise<void>>()

  constructor(parts: {
    readonly partitions: Pick<PartitionClient, 'awaitEnd'>
    readonly leaseClient: Pick<LeaseClient, 'awaitLease'>
    readonly retries: RetryBudget
  }) {
    this.#partitions = parts.partitions
    this.#leaseClient = parts.leaseClient
    this.#retries = parts.retries
  }

  /** Calls `wake` once the partition has a message at `offset` or after it. */
  onMessage(raftGroupId: number, offset: number, wake: () => void): () => void {
    return this.#wait(raftGroupId, offset, wake, (mark, options) =>
      this.#partitions.awaitEnd(toGroupId(raftGroupId), mark, options),
    )
  }

  /** Calls `wake` once the consumer can lease a message, whether it is new or redelivered. */
  onLeasable(raftGroupId: number, { id, leases }: ConsumerInfo, wake: () => void): () => void {
    const isOrdered = leases?.order === 'partition'
    return this.#wait(`${raftGroupId}/${id}`, 0, wake, async (_mark, options) =>
      Number(await this.#leaseClient.awaitLease(toGroupId(raftGroupId), id, { ...options, isOrdered })),
    )
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.all(this.#running)
  }

  #wait(key: number | string, mark: number, wake: () => void, poll: Poll): () => void {
    const known = this.#watches.get(key)
    if (known !== undefined && known.reached > mark) {
      wake()
      return () => undefined
    }
    const watch = known ?? { waiters: new TurnoverList<Waiter>(), reached: mark }
    const waiter: Waiter = { mark, wake, leave: () => undefined }
    waiter.leave = watch.waiters.add(waiter)
    if (known === undefined) {
      this.#watches.set(key, watch)
      const running = this.#follow(key, watch, poll).finally(() => this.#running.delete(running))
      this.#running.add(running)
    }
    return waiter.leave
  }

  async #follow(key: number | string, watch: Watch, poll: Poll): Promise<void> {
    const { signal } = this.#closing
    while (watch.waiters.size > 0 && !signal.aborted) {
      // No waiter has a mark below `reached`, so one request serves all of them.
      const mark = Math.min(...Array.from(watch.waiters, (waiter) => waiter.mark))
      try {
        watch.reached = Math.max(watch.reached, await poll(mark, { waitMs: POLL_MS, signal }))
        wakeBelow(watch, watch.reached)
      } catch (error) {
        // The pass that follows the wait reports this partition's error.
        await this.#retries.pause(RETRY_MS, signal)
        // Another machine may reach the leader, so the client must not wait for its timeout before it fails over.
        if (error instanceof BrokerError && error.code === 'NO_QUORUM') wakeBelow(watch, Infinity)
      }
    }
    this.#watches.delete(key)
  }
}

function wakeBelow({ waiters }: Watch, mark: number): void {
  for (const waiter of waiters) {
    if (waiter.mark >= mark) continue
    waiter.leave()
    waiter.wake()
  }
}
