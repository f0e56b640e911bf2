import type { LeaseClient, RetryBudget } from '@sluice/broker-client'
import type { HeldRange, Settlement } from '@sluice/contracts'
import { toGroupId } from '@sluice/domain'
import { isGone } from '../consume/pass.js'

/** The unsettled messages of one partition. */
interface Held {
  /** Message counts, by the request that leased them. */
  readonly requests: Map<string, number>
  /** Aborts the long poll that waits for these messages to be settled. */
  asking: AbortController
}

const POLL_MS = 5000
const RETRY_MS = 200

/**
 * Tracks the messages that one stream's client holds. It may settle them through any read manager, so this class polls
 * the partition leaders.
 */
export class UnsettledMessages {
  readonly #leaseClient: Pick<LeaseClient, 'held' | 'settle'>
  readonly #retries: RetryBudget
  readonly #consumerId: number
  readonly #timeoutMs: number
  readonly #groups = new Map<number, Held>()
  readonly #running = new Set<Promise<void>>()
  readonly #listeners = new Set<() => void>()
  #hasExpired = false

  constructor(parts: {
    readonly leaseClient: Pick<LeaseClient, 'held' | 'settle'>
    readonly retries: RetryBudget
    readonly consumerId: number
    readonly timeoutMs: number
  }) {
    this.#leaseClient = parts.leaseClient
    this.#retries = parts.retries
    this.#consumerId = parts.consumerId
    this.#timeoutMs = parts.timeoutMs
  }

  /** An upper bound: messages that were settled a moment ago may still be counted. */
  get count(): number {
    let count = 0
    for (const held of this.#groups.values()) count += countOf(held)
    return count
  }

  get hasExpired(): boolean {
    return this.#hasExpired
  }

  /** Returns the ids of the requests that leased the unsettled messages. */
  requestIds(): ReadonlySet<string> {
    return new Set([...this.#groups.values()].flatMap(({ requests }) => [...requests.keys()]))
  }

  /** @param counts the number of messages, by Raft group id */
  add(requestId: string, counts: ReadonlyMap<number, number>): void {
    for (const [raftGroupId, count] of counts) {
      const held = this.#groups.get(raftGroupId) ?? {
        requests: new Map<string, number>(),
        asking: new AbortController(),
      }
      held.requests.set(requestId, count)
      this.#groups.set(raftGroupId, held)
      // The long poll in flight does not cover these messages, so it is restarted.
      held.asking.abort()
      held.asking = new AbortController()
      const running = this.#follow(raftGroupId, held, held.asking.signal).finally(() =>
        this.#running.delete(running),
      )
      this.#running.add(running)
    }
  }

  /** Calls `wake` when `count` may have decreased. Returns a function that stops watching. */
  watch(wake: () => void): () => void {
    this.#listeners.add(wake)
    return () => this.#listeners.delete(wake)
  }

  /** Releases the messages that the client still holds. */
  async release(): Promise<void> {
    const releasing = Array.from(this.#groups, async ([id, { requests }]) => {
      const raftGroupId = toGroupId(id)
      const consumerId = this.#consumerId
      const time = { timeoutMs: this.#timeoutMs }
      const held = await this.#leaseClient.held(
        raftGroupId,
        { consumerId, requestIds: [...requests.keys()], whileCount: 0, waitMs: 0 },
        time,
      )
      // An expired lease counts as an attempt, so it is not released.
      const messages = held.filter(({ leftMs }) => leftMs > 0)
      if (messages.length === 0) return
      const settlement: Settlement = { kind: 'release' }
      await this.#leaseClient.settle(raftGroupId, { consumerId, settlement, messages }, time)
    })
    // Messages in partitions that do not respond are redelivered when their leases expire.
    await Promise.allSettled(releasing)
  }

  async close(): Promise<void> {
    for (const { asking } of this.#groups.values()) asking.abort()
    await Promise.all(this.#running)
  }

  async #follow(id: number, held: Held, signal: AbortSignal): Promise<void> {
    const raftGroupId = toGroupId(id)
    while (held.requests.size > 0) {
      try {
        const ranges = await this.#leaseClient.held(
          raftGroupId,
          {
            consumerId: this.#consumerId,
            requestIds: [...held.requests.keys()],
            whileCount: countOf(held),
            waitMs: POLL_MS,
          },
          { timeoutMs: this.#timeoutMs, signal },
        )
        if (signal.aborted) return
        this.#keep(held, ranges)
      } catch (error) {
        if (isGone(error)) held.requests.clear()
        else await this.#retries.pause(RETRY_MS, signal)
        if (signal.aborted) return
      }
    }
    this.#groups.delete(id)
    for (const wake of this.#listeners) wake()
  }

  #keep({ requests }: Held, ranges: readonly HeldRange[]): void {
    requests.clear()
    for (const { requestId, from, to, leftMs } of ranges) {
      requests.set(requestId, (requests.get(requestId) ?? 0) + to - from)
      if (leftMs === 0) this.#hasExpired = true
    }
    for (const wake of this.#listeners) wake()
  }
}

function countOf({ requests }: Held): number {
  let count = 0
  for (const one of requests.values()) count += one
  return count
}
