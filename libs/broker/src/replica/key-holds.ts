import { BrokerError, hasFeature, type KeyHold, type KeyOutcome, UNNAMED_GROUP } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import {
  awaitedGroups,
  consumerIdOfGroup,
  type JobRunner,
  type MetadataState,
  ownersOf,
  type RunnerChoices,
  runnerChoices,
  runnersOf,
} from '@sluice/metadata'
import {
  encodeFence,
  encodeHeldKeys,
  encodeRemoveKeys,
  HELD_KEYS_PER_PARTITION_MAX,
  type HeldKey,
  type HeldKeysChange,
  isInSpans,
  type OffsetSpan,
} from '@sluice/partition'
import { HeldDeadlines, type HoldingLeader, type KeyState, undecidedHolder } from './held-deadlines.js'
import { HeldMatches, UnreadHolder } from './held-matches.js'
import type { LedReplica } from './led-replica.js'
import type { PartitionProposals } from './partition-proposals.js'
import type { ReplicaLimits } from './replica-limits.js'

export const HELD_KEYS_PER_BROKER_MAX = 1_000_000
const REMOVED_AT_ONCE = 10_000
const WARNINGS_MAX = 10
const CACHED_GROUPS_MAX = 1000
/** The pause after a search that found few keys to evict. */
const EVICTION_GAP_MS = 1000

type Limits = Pick<ReplicaLimits, 'clock' | 'dedupKeyPolicy'>

/**
 * Decides, on a partition's leader, which of its `HeldKeys` still reject duplicates. A free key stays in the table for
 * one more deduplication window after its job has finished, so that the job can be found, unless the table is more than
 * half full.
 */
export class KeyHolds {
  readonly matches = new HeldMatches()
  readonly deadlines: HeldDeadlines
  readonly #replica: LedReplica
  readonly #proposals: PartitionProposals
  readonly #limits: Limits
  /** When a sweep first found each key free. A new leader starts again, and so keeps them longer. */
  readonly #freeSince = new WeakMap<HeldKey, number>()
  /** The state in which the last sweep found nothing to do. */
  #idleIn: string | undefined
  /** On the monotonic clock. */
  #evictAt = 0
  /** The missing groups that keys were waiting for in the last sweep. */
  #missing: ReadonlySet<string> = new Set()
  /** By group name or consumer id. A sweep would otherwise scan the topic's consumers for every key. */
  readonly #awaited = new Map<string | number, readonly number[]>()
  #awaitedVersion = -1
  /** By the values of `#awaited`, so that they expire together. */
  readonly #choices = new WeakMap<readonly number[], RunnerChoices>()
  readonly #unread = new Set<HeldKey>()

  constructor(leader: HoldingLeader, proposals: PartitionProposals, limits: Limits) {
    this.deadlines = new HeldDeadlines(leader, limits.clock)
    this.#replica = leader.replica
    this.#proposals = proposals
    this.#limits = limits
  }

  /**
   * Returns the committed message that holds a key, if any.
   * @param next the hold of the new message. A tick has the schedule's current group, which replaces the stored one.
   * @throws UnreadHolder
   * @throws BrokerError OVERLOADED if the result depends on an unconfirmed time
   */
  holderOf(hash: string, next?: KeyHold): KeyOutcome | undefined {
    const row = this.#replica.heldKeys.get(hash)
    if (row === undefined) return undefined
    const isRegrouped = next?.isTick === true && next.group !== row.group
    const state = this.stateOf(row, isRegrouped ? next : row)
    if (state === 'unread') throw new UnreadHolder(this.#replica.info.name, row)
    // Ticks follow the earlier time, and an error would hold back all delayed messages of the topic.
    if (state === 'undecided' && next?.isTick !== true) throw undecidedHolder(this.#replica.info.name)
    return state === 'free' ? undefined : { kind: 'stored', baseOffset: row.offset, at: row.at }
  }

  stateOf(row: HeldKey, hold: KeyHold = row): KeyState {
    return this.#stateAmong(row, hold, (id) =>
      this.deadlines.stateIn(row, id === undefined ? undefined : this.#metadata.consumer(id)),
    )
  }

  get hasUnread(): boolean {
    return this.#unread.size > 0
  }

  /** Returns the keys that the last sweep or eviction had to keep, because `matches` lacks their messages. */
  takeUnread(): readonly HeldKey[] {
    const rows = [...this.#unread]
    this.#unread.clear()
    return rows
  }

  /** @param stateIn returns the key's state in a group that has not finished the job, or that does not exist yet */
  #stateAmong(
    row: HeldKey,
    { group, consumerId }: KeyHold,
    stateIn: (consumerId: number | undefined) => KeyState,
  ): KeyState {
    const { offset, key, isCancelled } = row
    if (group === undefined) return isCancelled === true ? 'free' : 'held'
    if (this.#replica.committed.lost.has(offset)) return 'free'
    const choices = this.#choicesOf(consumerId ?? group)
    const [awaited] = choices
    if (awaited === undefined) return offset >= this.#replica.logStart ? stateIn(undefined) : 'free'
    const isUnfinished = ({ id }: JobRunner): boolean =>
      !this.#metadata.wasDeregistered(id) && !this.#replica.consumers.leases(id).isFinished(offset, key)
    const combined = (runners: readonly JobRunner[]): KeyState => {
      let result: KeyState = 'free'
      for (const runner of runners) {
        const state = isUnfinished(runner) ? stateIn(runner.id) : 'free'
        if (state === 'held') return state
        if (result === 'free') result = state
      }
      return result
    }
    const matches = this.matches.of(row)
    if (matches !== undefined) return combined(runnersOf(choices, matches))
    if (combined(awaited.filter(({ filter }) => filter === undefined)) === 'held') return 'held'
    return choices.every((runners) => combined(runners) === 'free') ? 'free' : 'unread'
  }

  /** Ignores deadlines: until a late job has finished, its key still finds it. */
  #mustKeep(row: HeldKey): boolean {
    const state = this.#stateAmong(row, row, () => 'held')
    if (state === 'unread') this.#unread.add(row)
    return state !== 'free'
  }

  #choicesOf(group: string | number): RunnerChoices {
    const ids = this.#awaitedIds(group)
    let choices = this.#choices.get(ids)
    if (choices === undefined) {
      const { topic } = this.#replica.info
      this.#choices.set(ids, (choices = runnerChoices(this.#metadata, topic, ids)))
      this.matches.update(this.#metadata, topic)
    }
    return choices
  }

  /**
   * @param count the number of new keys, plus the keys that uncommitted batches may contain
   * @param isRelease exempts the keys from the broker's limit, which delayed messages could otherwise fill permanently
   * @throws BrokerError OVERLOADED
   */
  checkRoom(count: number, isRelease = false): void {
    const { heldKeys, info } = this.#replica
    const usage = this.#usage(count)
    if (usage > 0.5) void this.#evict()
    const isFull = heldKeys.size + count > HELD_KEYS_PER_PARTITION_MAX
    if (!isFull && (usage <= 1 || isRelease)) return
    const bound = isFull
      ? `${info.name} has reached its limit of ${HELD_KEYS_PER_PARTITION_MAX}`
      : `the broker that leads ${info.name} has reached its limit of ${HELD_KEYS_PER_BROKER_MAX}`
    throw new BrokerError(
      'OVERLOADED',
      `${bound} dedup keys of delayed or unfinished jobs. Retry when some have finished, or cancel some`,
      { component: 'broker', outcome: 'no' },
    )
  }

  /** Logs the id of a group for the keys that lack it, so that deleting the group frees them. */
  bind(group: string, consumerId = this.#idOf(group)): void {
    if (consumerId === undefined) return
    for (const row of this.#replica.heldKeys.all())
      if (row.group === group && row.consumerId === undefined) return void this.#log({ group, consumerId })
  }

  /** Removes the keys that have been free for the deduplication window, in the steps of a task. */
  *sweep(): Generator<number, void> {
    const { heldKeys, info, appliedIndex } = this.#replica
    const state = `${appliedIndex}/${this.#metadata.topicsVersion}`
    if (state === this.#idleIn) return
    const { clock, dedupKeyPolicy } = this.#limits
    const now = clock.now()
    const expiredAt = dedupKeyPolicy.expiredAt(info, now)
    const unbound = new Set<string>()
    const awaited = new Set<string>()
    const expired: HeldKey[] = []
    let freeCount = 0
    let hasUnread = false
    this.#unread.clear()
    for (const row of heldKeys.all()) {
      yield 1
      if (row.group !== undefined && row.consumerId === undefined) unbound.add(row.group)
      if (this.#mustKeep(row)) {
        if (row.group !== undefined && row.consumerId === undefined) awaited.add(row.group)
        hasUnread ||= this.#unread.has(row)
        this.#freeSince.delete(row)
        continue
      }
      freeCount++
      const since = this.#freeSince.get(row)
      if (since === undefined) this.#freeSince.set(row, now)
      else if (since <= expiredAt) expired.push(row)
    }
    this.#warnOfMissing(awaited)
    const created = [...unbound].filter((group) => this.#idOf(group) !== undefined)
    this.#idleIn = freeCount + created.length === 0 && !hasUnread ? state : undefined
    for (const group of created) this.bind(group)
    if (expired.length === 0 && freeCount > 0 && this.#usage(0) > 0.5) void this.#evict()
    while (expired.length > 0) {
      const rows = expired.splice(0, REMOVED_AT_ONCE)
      yield rows.length
      void this.#remove(rows)
    }
  }

  /** Frees the dedup keys of lost messages, so that they can be published again. @throws BrokerError */
  async freeLost(spans: readonly OffsetSpan[]): Promise<void> {
    const { heldKeys, featureLevel } = this.#replica
    await this.free([...heldKeys.all()].filter(({ offset }) => isInSpans(offset, spans)))
    // At a lower level, each replica has removed the keys itself, and needs a log entry to flush that.
    const entry = hasFeature(featureLevel, 'lostKeyRemoval') ? encodeRemoveKeys(spans) : encodeFence([])
    await this.#proposals.propose(entry).decided
  }

  /** @throws BrokerError */
  async free(rows: readonly HeldKey[]): Promise<void> {
    for (let at = 0; at < rows.length; at += REMOVED_AT_ONCE)
      await this.#proposals.propose(encodeHeldKeys(removalOf(rows.slice(at, at + REMOVED_AT_ONCE)))).decided
  }

  #warnOfMissing(groups: ReadonlySet<string>): void {
    const missing = [...groups].filter((group) => this.#awaitedIds(group).length === 0).slice(0, WARNINGS_MAX)
    for (const group of missing)
      if (!this.#missing.has(group)) this.#limits.dedupKeyPolicy.warnOfMissingGroup(this.#replica.info, group)
    this.#missing = new Set(missing)
  }

  async #evict(): Promise<void> {
    const { clock } = this.#limits
    if (clock.monotonic() < this.#evictAt) return
    this.#evictAt = Infinity
    const free: HeldKey[] = []
    const task = new Task('eviction of held keys', { owner: this.#replica.info.groupId })
    for (const row of this.#replica.heldKeys.all()) {
      if (task.isDue()) await task.yield()
      if (!this.#mustKeep(row) && free.push(row) === REMOVED_AT_ONCE) break
    }
    await this.#remove(free)
    this.#evictAt = free.length === REMOVED_AT_ONCE ? 0 : clock.monotonic() + EVICTION_GAP_MS
  }

  /** Checks the keys again, because a seek or a redrive may have reopened their jobs since they were found free. */
  async #remove(rows: readonly HeldKey[]): Promise<void> {
    const { heldKeys } = this.#replica
    const free = rows.filter((row) => heldKeys.get(row.hash) === row && !this.#mustKeep(row))
    if (free.length > 0) await this.#log(removalOf(free))
  }

  /** If the change is not committed, a later sweep repeats it. */
  async #log(change: HeldKeysChange): Promise<void> {
    try {
      await this.#proposals.propose(encodeHeldKeys(change)).decided
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
    }
  }

  /** Returns the used fraction of the tighter limit. */
  #usage(addedCount: number): number {
    return Math.max(
      (this.#replica.heldKeys.size + addedCount) / HELD_KEYS_PER_PARTITION_MAX,
      (this.#limits.dedupKeyPolicy.total('heldKeys') + addedCount) / HELD_KEYS_PER_BROKER_MAX,
    )
  }

  #awaitedIds(group: string | number): readonly number[] {
    const metadata = this.#metadata
    if (this.#awaitedVersion !== metadata.topicsVersion || this.#awaited.size === CACHED_GROUPS_MAX)
      this.#awaited.clear()
    this.#awaitedVersion = metadata.topicsVersion
    const known = this.#awaited.get(group)
    if (known !== undefined) return known
    const { topic } = this.#replica.info
    const ids =
      typeof group === 'number'
        ? runningIds(metadata, topic, group)
        : [...awaitedGroups(metadata, topic, group).values()]
    this.#awaited.set(group, ids)
    return ids
  }

  #idOf(group: string): number | undefined {
    const [id] = group === UNNAMED_GROUP ? [] : this.#awaitedIds(group)
    // A successor with a filter can be one of several, which only the id of the replaced group finds.
    const isFiltered = id !== undefined && this.#metadata.consumer(id)?.leases?.filter !== undefined
    return isFiltered ? consumerIdOfGroup(this.#metadata, this.#replica.info.topic, group) : id
  }

  get #metadata(): MetadataState {
    return this.#limits.dedupKeyPolicy.metadata
  }
}

function removalOf(rows: readonly HeldKey[]): HeldKeysChange {
  return { removed: rows.map(({ hash, offset }) => [hash, offset]) }
}

function runningIds(metadata: MetadataState, topic: string, consumerId: number): readonly number[] {
  const { running } = ownersOf(metadata, topic, consumerId)
  return running.length === 0 ? [consumerId] : running.map(({ id }) => id)
}
