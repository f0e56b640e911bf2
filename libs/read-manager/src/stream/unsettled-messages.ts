import type { PartitionClient } from '@sluice/broker-client'
import type { HeldRange, Settlement } from '@sluice/contracts'
import { toGroupId } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { isGone } from '../consume/pass.js'

/** What the client of a stream has of one partition. */
interface Held {
  /** How many messages, by the request id under which the stream took them. */
  readonly calls: Map<string, number>
  /** Ends the question that is open. */
  asking: AbortController
}

/** One question to a broker waits at most this long; then it is asked again. */
const QUESTION_MS = 5000
const RETRY_MS = 200
/** Stays with messages as the reason why they are delivered again. */
const LEFT = 'the reader closed its stream'

/**
 * The messages that the client of one stream has and has not settled. Clients settle them through any read manager, so the
 * leaders of the partitions are asked.
 */
export class UnsettledMessages {
  readonly #partitions: Pick<PartitionClient, 'held' | 'settle'>
  readonly #consumerId: number
  readonly #timeoutMs: number
  readonly #groups = new Map<number, Held>()
  readonly #running = new Set<Promise<void>>()
  readonly #listeners = new Set<() => void>()
  #hasExpired = false

  constructor(parts: {
    readonly partitions: Pick<PartitionClient, 'held' | 'settle'>
    readonly consumerId: number
    /** For one question. */
    readonly timeoutMs: number
  }) {
    this.#partitions = parts.partitions
    this.#consumerId = parts.consumerId
    this.#timeoutMs = parts.timeoutMs
  }

  /** Never too small: what was settled a moment ago may still count. */
  get count(): number {
    let count = 0
    for (const held of this.#groups.values()) count += countOf(held)
    return count
  }

  /** True when the client let the time for a message pass. */
  get hasExpired(): boolean {
    return this.#hasExpired
  }

  /** @param counts how many messages the client is given of each partition, by its group */
  add(requestId: string, counts: ReadonlyMap<number, number>): void {
    for (const [groupId, count] of counts) {
      const held = this.#groups.get(groupId) ?? {
        calls: new Map<string, number>(),
        asking: new AbortController(),
      }
      held.calls.set(requestId, count)
      this.#groups.set(groupId, held)
      // The open question does not know of these messages.
      held.asking.abort()
      held.asking = new AbortController()
      const running = this.#follow(groupId, held, held.asking.signal).finally(() =>
        this.#running.delete(running),
      )
      this.#running.add(running)
    }
  }

  /** Calls `wake` when there are fewer; the result ends that. */
  watch(wake: () => void): () => void {
    this.#listeners.add(wake)
    return () => this.#listeners.delete(wake)
  }

  /**
   * Makes the messages available to other workers at once. What the client settled meanwhile stays as it is.
   * @param canRelease false below the feature level for releases, where the messages are nacked instead
   */
  async release(canRelease: boolean): Promise<void> {
    const releasing = Array.from(this.#groups, async ([id, { calls }]) => {
      const groupId = toGroupId(id)
      const consumerId = this.#consumerId
      const time = { timeoutMs: this.#timeoutMs }
      const held = await this.#partitions.held(
        groupId,
        { consumerId, requestIds: [...calls.keys()], whileCount: 0, waitMs: 0 },
        time,
      )
      // A lease that has expired was an attempt.
      const messages = held.filter(({ leftMs }) => leftMs > 0)
      if (messages.length === 0) return
      const settlement: Settlement = canRelease
        ? { kind: 'release' }
        : { kind: 'return', afterMs: 0, error: LEFT }
      await this.#partitions.settle(groupId, { consumerId, settlement, messages }, time)
    })
    // Those of partitions that do not answer come back when their leases end.
    await Promise.allSettled(releasing)
  }

  async close(): Promise<void> {
    for (const { asking } of this.#groups.values()) asking.abort()
    await Promise.all(this.#running)
  }

  async #follow(id: number, held: Held, signal: AbortSignal): Promise<void> {
    const groupId = toGroupId(id)
    while (held.calls.size > 0) {
      try {
        const ranges = await this.#partitions.held(
          groupId,
          {
            consumerId: this.#consumerId,
            requestIds: [...held.calls.keys()],
            whileCount: countOf(held),
            waitMs: QUESTION_MS,
          },
          { timeoutMs: this.#timeoutMs, signal },
        )
        if (signal.aborted) return
        this.#keep(held, ranges)
      } catch (error) {
        if (isGone(error)) held.calls.clear()
        else await delay(RETRY_MS, signal).catch(() => undefined)
        if (signal.aborted) return
      }
    }
    this.#groups.delete(id)
    for (const wake of this.#listeners) wake()
  }

  #keep({ calls }: Held, ranges: readonly HeldRange[]): void {
    calls.clear()
    for (const { requestId, from, to, leftMs } of ranges) {
      calls.set(requestId, (calls.get(requestId) ?? 0) + to - from)
      if (leftMs === 0) this.#hasExpired = true
    }
    for (const wake of this.#listeners) wake()
  }
}

function countOf({ calls }: Held): number {
  let count = 0
  for (const one of calls.values()) count += one
  return count
}
