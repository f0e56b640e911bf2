import type { RpcRequest } from '@sluice/contracts'
import { Task } from '@sluice/foundation'
import type { HeldKey } from '@sluice/partition'
import { readHeldOutcomes } from '../jobs/held-job-reads.js'
import type { PartitionLeader } from '../replica/partition-replica.js'

export type EvictionRequest = RpcRequest<'EVICT_HELD_KEYS'>['request']
type Ending = Exclude<EvictionRequest['upTo'], 'free'>

/** The pause after an eviction that found no key at all. */
const PAUSE_MS = 1000
/** A search that found few free keys is repeated after that pause, or after this multiple of its duration. */
const SEARCH_GAP_FACTOR = 20
/** A search that finds this share of the keys free is repeated without a pause. */
const WORTHWHILE_SHARE = 0.025
const READ_AT_ONCE = 2000

/**
 * Evicts the held keys of one partition in one term: the free ones, then those of the oldest completed jobs, and then
 * those of the oldest failed jobs. Only the search for free keys checks every key, so it pauses while it finds few.
 */
export class PartitionEviction {
  /** The number of keys whose removal has been proposed. */
  evictedCount = 0
  readonly #leader: PartitionLeader
  #running: Promise<unknown> | undefined
  /** When the next eviction and the next search for free keys may start, on the monotonic clock. */
  #evictAt = 0
  #searchAt = 0
  /** The partition's end offset at the last search. */
  #searchedTo = 0
  /** Since the last search, the keys before these offsets have been checked for each ending. */
  #checkedTo: Record<Ending, number> = { completed: 0, failed: 0 }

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
   * Waits for any other eviction, and returns the number of keys that are left after this one.
   * @throws BrokerError NOT_LEADER, OVERLOADED, STORAGE_FAILED; any error of the database
   */
  async run(request: EvictionRequest): Promise<number> {
    while (this.#running !== undefined) await this.#running
    const evicting = this.#evict(request).finally(() => (this.#running = undefined))
    this.#running = evicting.catch(() => undefined)
    await evicting
    return this.#leader.replica.heldKeys.size
  }

  async #evict({ sizeMax, upTo }: EvictionRequest): Promise<void> {
    const { heldKeys, clock, info } = this.#leader.replica
    if (heldKeys.size <= sizeMax || clock.monotonic() < this.#evictAt) return
    const { evictedCount } = this
    const task = new Task('eviction of held keys', { owner: info.groupId })
    if (clock.monotonic() >= this.#searchAt) await this.#evictFree(task)
    if (upTo !== 'free') await this.#evictOldest('completed', sizeMax, task)
    if (upTo !== 'failed') return
    await this.#evictOldest('failed', sizeMax, task)
    if (this.evictedCount === evictedCount) this.#evictAt = this.#searchAt = clock.monotonic() + PAUSE_MS
  }

  async #evictFree(task: Task): Promise<void> {
    const { holds, replica } = this.#leader
    const { heldKeys, clock } = replica
    const startedMs = clock.monotonic()
    this.#searchedTo = replica.nextOffset
    this.#checkedTo = { completed: 0, failed: 0 }
    const free: HeldKey[] = []
    for (const row of heldKeys.all()) {
      if (task.isDue()) await task.yield()
      if (row.offset >= this.#searchedTo) break
      if (holds.rankOf(row) === 'free') free.push(row)
    }
    const endedMs = clock.monotonic()
    const gapMs = Math.max(PAUSE_MS, SEARCH_GAP_FACTOR * (endedMs - startedMs))
    this.#searchAt = free.length >= heldKeys.size * WORTHWHILE_SHARE ? 0 : endedMs + gapMs
    await this.#remove(free, 'free', task)
  }

  async #evictOldest(ending: Ending, sizeMax: number, task: Task): Promise<void> {
    const { heldKeys } = this.#leader.replica
    const count = heldKeys.size - sizeMax
    if (count <= 0 || heldKeys.keptCount === 0) return
    const evicted: HeldKey[] = []
    const rows = heldKeys.all()[Symbol.iterator]()
    while (evicted.length < count) {
      const finished = await task.run(
        this.#nextFinished(rows, ending, Math.min(count - evicted.length, READ_AT_ONCE)),
      )
      if (finished.length === 0) break
      this.#checkedTo[ending] = finished.at(-1)!.offset + 1
      evicted.push(...(ending === 'failed' ? finished : await this.#withoutFailed(finished, task)))
    }
    await this.#remove(evicted, 'finished', task)
  }

  async #remove(rows: readonly HeldKey[], rank: 'free' | 'finished', task: Task): Promise<void> {
    const { holds } = this.#leader
    const count = await task.run(holds.evict(rows, rank))
    await holds.lastEviction
    this.evictedCount += count
  }

  /** Returns up to `count` further keys whose jobs have finished. */
  *#nextFinished(
    rows: Iterator<HeldKey>,
    ending: Ending,
    count: number,
  ): Generator<number, readonly HeldKey[]> {
    const from = this.#checkedTo[ending]
    const finished: HeldKey[] = []
    while (finished.length < count) {
      const next = rows.next()
      if (next.done === true) break
      if (next.value.offset < from) continue
      yield 1
      if (this.#leader.holds.rankOf(next.value) !== 'unfinished') finished.push(next.value)
    }
    return finished
  }

  async #withoutFailed(rows: readonly HeldKey[], task: Task): Promise<readonly HeldKey[]> {
    const { holds } = this.#leader
    const failures = (): Promise<readonly (boolean | 'unread')[]> =>
      task.map(rows, (row) => holds.hasFailed(row))
    let hasFailed = await failures()
    const unread = rows.filter((_row, i) => hasFailed[i] === 'unread')
    if (unread.length > 0) {
      await readHeldOutcomes(this.#leader, unread, task)
      hasFailed = await failures()
    }
    return rows.filter((_row, i) => hasFailed[i] === false)
  }
}
