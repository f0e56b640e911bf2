import type { RpcRequest } from '@sluice/contracts'
import { Task } from '@sluice/foundation'
import type { HeldKey } from '@sluice/partition'
import { readHeldOutcomes } from '../jobs/held-job-reads.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { EvictionPace } from './eviction-pace.js'

export type EvictionRequest = RpcRequest<'EVICT_HELD_KEYS'>['request']

/** A search that found few free keys is repeated after this pause, or after this multiple of its duration. */
const PAUSE_MS = 1000
const SEARCH_GAP_FACTOR = 20
/** The longest such pause. A search takes seconds on a busy broker, and a full table rejects new keys until the next one. */
const SEARCH_GAP_MS_MAX = 10_000
/** A search or a scan that finds this share of the keys is repeated without a pause. */
const WORTHWHILE_SHARE = 0.025
const READ_AT_ONCE = 2000

/**
 * Evicts the held keys of one partition in one term: the free ones, then those of the oldest completed jobs, and then
 * those of the oldest failed jobs. Jobs finish in any order, so every scan starts at the oldest key. Scans pause
 * while they find few keys, which bounds their work for each evicted key.
 */
export class PartitionEviction {
  /** The number of keys whose removal has been proposed. */
  evictedCount = 0
  readonly #leader: PartitionLeader
  #running: Promise<unknown> | undefined
  readonly #pace = new EvictionPace()
  /** The number of evictions that have left no key of a finished job. */
  #exhaustedCount = 0
  /** When the next search for free keys may start, on the monotonic clock. */
  #searchAt = 0
  /** The partition's end offset at the last search. */
  #searchedTo = 0

  constructor(leader: PartitionLeader) {
    this.#leader = leader
  }

  get isRunning(): boolean {
    return this.#running !== undefined
  }

  /** The number of messages since the last search for free keys. */
  get addedCount(): number {
    return this.#leader.replica.nextOffset - this.#searchedTo
  }

  /**
   * Waits for any other eviction, and returns the number of keys that are left after this one. The result exceeds
   * `sizeMax` only if no key of the requested tiers is left, so it can omit the keys that were added meanwhile.
   * @throws BrokerError NOT_LEADER, OVERLOADED, STORAGE_FAILED; any error of the database
   */
  async run(request: EvictionRequest): Promise<number> {
    const exhaustedCount = this.#exhaustedCount
    while (this.#running !== undefined) await this.#running
    // The publishes that wait for room would otherwise each repeat a scan that has just evicted all that it could.
    if (this.#exhaustedCount > exhaustedCount) return this.#leader.replica.heldKeys.size
    const evicting = this.#evict(request).finally(() => (this.#running = undefined))
    this.#running = evicting.catch(() => undefined)
    const sizeMax = (await evicting) ? request.sizeMax : Infinity
    return Math.min(this.#leader.replica.heldKeys.size, sizeMax)
  }

  /** Returns true if it has found enough keys. */
  async #evict({ sizeMax, upTo }: EvictionRequest): Promise<boolean> {
    const { heldKeys, clock, info } = this.#leader.replica
    if (heldKeys.size <= sizeMax) return true
    const task = new Task('eviction of held keys', { owner: info.groupId })
    if (clock.monotonic() >= this.#searchAt) await this.#evictFree(task)
    const count = heldKeys.size - sizeMax
    if (count <= 0) return true
    if (upTo === 'free' || heldKeys.keptCount === 0) return false
    const evictable = await this.#pace.run(
      () => this.#findEvictable(count, upTo, task),
      (rows) => rows.length >= heldKeys.size * WORTHWHILE_SHARE,
    )
    await this.#remove(evictable, 'finished', task)
    if (evictable.length < count && upTo === 'failed') this.#exhaustedCount++
    return evictable.length === count
  }

  async #evictFree(task: Task): Promise<void> {
    const { holds, replica } = this.#leader
    const { heldKeys, clock } = replica
    const startedMs = clock.monotonic()
    this.#searchedTo = replica.nextOffset
    const free: HeldKey[] = []
    for (const row of heldKeys.all()) {
      if (task.isDue()) await task.yield()
      if (row.offset >= this.#searchedTo) break
      if (holds.rankOf(row) === 'free') free.push(row)
    }
    const endedMs = clock.monotonic()
    const gapMs = Math.min(Math.max(PAUSE_MS, SEARCH_GAP_FACTOR * (endedMs - startedMs)), SEARCH_GAP_MS_MAX)
    this.#searchAt = free.length >= heldKeys.size * WORTHWHILE_SHARE ? 0 : endedMs + gapMs
    await this.#remove(free, 'free', task)
  }

  /** Returns the keys of the oldest completed jobs. Those of failed jobs are added only after every key has been checked. */
  async #findEvictable(
    count: number,
    upTo: EvictionRequest['upTo'],
    task: Task,
  ): Promise<readonly HeldKey[]> {
    const { heldKeys } = this.#leader.replica
    const completed: HeldKey[] = []
    const failed: HeldKey[] = []
    const rows = heldKeys.all()[Symbol.iterator]()
    while (completed.length < count) {
      const finished = await task.run(this.#nextFinished(rows))
      if (finished.length === 0) break
      const hasFailed = await this.#readFailures(finished, task)
      for (const [i, row] of finished.entries())
        if (hasFailed[i] === false) completed.push(row)
        else if (upTo === 'failed' && failed.length < count) failed.push(row)
    }
    return [...completed, ...failed].slice(0, count)
  }

  async #remove(rows: readonly HeldKey[], rank: 'free' | 'finished', task: Task): Promise<void> {
    const { holds } = this.#leader
    const count = await task.run(holds.evict(rows, rank))
    await holds.lastEviction
    this.evictedCount += count
  }

  /** Returns the next keys whose jobs have finished. */
  *#nextFinished(rows: Iterator<HeldKey>): Generator<number, readonly HeldKey[]> {
    const finished: HeldKey[] = []
    while (finished.length < READ_AT_ONCE) {
      const next = rows.next()
      if (next.done === true) break
      yield 1
      if (this.#leader.holds.rankOf(next.value) !== 'unfinished') finished.push(next.value)
    }
    return finished
  }

  /** Returns whether each key's job has failed. */
  async #readFailures(rows: readonly HeldKey[], task: Task): Promise<readonly (boolean | 'unread')[]> {
    const { holds } = this.#leader
    const failures = (): Promise<readonly (boolean | 'unread')[]> =>
      task.map(rows, (row) => holds.hasFailed(row))
    const hasFailed = await failures()
    const unread = rows.filter((_row, i) => hasFailed[i] === 'unread')
    if (unread.length === 0) return hasFailed
    await readHeldOutcomes(this.#leader, unread, task)
    return failures()
  }
}
