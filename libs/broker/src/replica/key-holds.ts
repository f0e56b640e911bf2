import {
  BrokerError,
  type DedupUntil,
  type KeyHold,
  type KeyOutcome,
  outlastsJob,
  type WantedKey,
} from '@sluice/domain'
import { type JobRunner, type MetadataState, runnersOf } from '@sluice/metadata'
import {
  encodeHeldKeys,
  encodeRemoveKeys,
  HELD_KEYS_PER_PARTITION_MAX,
  type HeldKey,
  type HeldKeysChange,
  isInSpans,
  type OffsetSpan,
} from '@sluice/partition'
import { HeldDeadlines, type HoldingLeader, type KeyState, undecidedHolder } from './held-deadlines.js'
import { HeldGroups } from './held-groups.js'
import { HeldJobs } from './held-jobs.js'
import { HeldMatches, UnreadHolder } from './held-matches.js'
import type { LedReplica } from './led-replica.js'
import type { PartitionProposals } from './partition-proposals.js'
import type { ReplicaLimits } from './replica-limits.js'

export const HELD_KEYS_PER_BROKER_MAX = 1_000_000
const REMOVED_AT_ONCE = 2500
const WARNINGS_MAX = 10
/** A sweep is skipped once for each time that the last one had to check this many keys of finished jobs. */
const KEPT_PER_SWEEP = 20_000

/** How readily a key is evicted. `finished` is the key of a completed or failed job that lasts until the job is removed. */
type KeyRank = 'free' | 'finished' | 'unfinished'

type Limits = Pick<ReplicaLimits, 'clock' | 'dedupKeyPolicy'>

/**
 * Decides, on a partition's leader, which of its `HeldKeys` still reject duplicates. A free key stays in the table for
 * one more deduplication window after it has become free, so that the job can be found, unless the table is more than
 * half full.
 */
export class KeyHolds {
  readonly matches = new HeldMatches()
  readonly deadlines: HeldDeadlines
  readonly jobs: HeldJobs
  /** Resolves once the latest eviction is committed, or has failed. */
  lastEviction: Promise<void> = Promise.resolve()
  readonly #groups: HeldGroups
  readonly #replica: LedReplica
  readonly #proposals: PartitionProposals
  readonly #limits: Limits
  /** When a sweep first found each key free. A new leader starts again, and so keeps them longer. */
  readonly #freeSince = new WeakMap<HeldKey, number>()
  /** The state in which the last sweep found nothing to do. */
  #idleIn: string | undefined
  /** The number of sweeps to skip, unless the groups have changed from this version. */
  #skipped = { count: 0, version: -1 }
  /** The number of keys in each uncommitted batch. */
  #proposed: { readonly index: number; readonly count: number }[] = []
  /** The missing groups that keys were waiting for in the last sweep. */
  #missing: ReadonlySet<string> = new Set()
  readonly #unread = new Set<HeldKey>()

  constructor(leader: HoldingLeader, proposals: PartitionProposals, limits: Limits) {
    this.deadlines = new HeldDeadlines(leader, limits.clock)
    const { topic } = leader.replica.info
    this.jobs = new HeldJobs(leader, () => this.#metadata.topic(topic)?.settings.retentionByKey === true)
    this.#groups = new HeldGroups(topic, () => this.#metadata, this.matches)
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
  holderOf({ hash, until }: WantedKey, next?: KeyHold): KeyOutcome | undefined {
    const row = this.#replica.heldKeys.get(hash)
    if (row === undefined) return undefined
    const isRegrouped = next?.isTick === true && next.group !== row.group
    const state = this.stateOf(row, until, isRegrouped ? next : row)
    if (state === 'unread') throw new UnreadHolder(this.#replica.info.name, row)
    // Ticks follow the earlier time, and an error would hold back all delayed messages of the topic.
    if (state === 'undecided' && next?.isTick !== true) throw undecidedHolder(this.#replica.info.name)
    return state === 'free' ? undefined : { kind: 'stored', baseOffset: row.offset, at: row.at }
  }

  /** @param until the option of the publish that wants the key */
  stateOf(row: HeldKey, until: DedupUntil, hold: KeyHold = row): KeyState {
    if (outlastsJob(until, row.isKept)) return this.#stateUntilRemoved(row)
    return this.#stateUntilFinished(row, hold, (id) =>
      this.deadlines.stateIn(row, id === undefined ? undefined : this.#metadata.consumer(id)),
    )
  }

  /**
   * Reads nothing, so a finished job counts as known until memory shows that it is not. It ignores deadlines, because the
   * key of a late or cancelling job still finds it.
   */
  rankOf(row: HeldKey): KeyRank {
    const state = this.#stateUntilFinished(row, row, () => 'held')
    if (state === 'unread') this.#unread.add(row)
    if (state !== 'free') return 'unfinished'
    return row.isKept === true && this.#stateUntilRemoved(row) !== 'free' ? 'finished' : 'free'
  }

  /** Returns whether a finished job has failed in any group. */
  hasFailed(row: HeldKey): boolean | 'unread' {
    const failures = this.consumersOf(row).map((id) => this.jobs.hasFailed(row, id))
    return failures.includes(true) || (failures.includes('unread') && 'unread')
  }

  /** Returns the consumers whose outcomes can decide whether a key is free. */
  consumersOf({ group, consumerId }: HeldKey): readonly number[] {
    return group === undefined ? [] : this.#groups.consumersOf(consumerId ?? group)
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
  #stateUntilFinished(
    row: HeldKey,
    hold: KeyHold,
    stateIn: (consumerId: number | undefined) => KeyState,
  ): KeyState {
    const { consumers } = this.#replica
    return this.#stateAmong(row, hold, (id) =>
      id !== undefined && consumers.leases(id).isFinished(row.offset, row.key) ? 'free' : stateIn(id),
    )
  }

  #stateUntilRemoved(row: HeldKey): KeyState {
    const stateIn = (id: number | undefined): KeyState =>
      id === undefined ? 'held' : this.jobs.stateIn(row, this.#groups.lineageOf(id))
    // A job's outcome outlasts its message, which then no filter can reject.
    return this.#stateAmong(row, row, stateIn, this.jobs.hasMessage(row) === false ? () => true : undefined)
  }

  /** @param stateIn returns the key's state in an existing group, or in one that does not exist yet */
  #stateAmong(
    row: HeldKey,
    { group, consumerId }: KeyHold,
    stateIn: (consumerId: number | undefined) => KeyState,
    assumedMatches?: () => boolean,
  ): KeyState {
    const { offset, isCancelled } = row
    if (group === undefined) return isCancelled === true ? 'free' : 'held'
    if (this.#replica.committed.lost.has(offset)) return 'free'
    const choices = this.#groups.choicesOf(consumerId ?? group)
    const [awaited] = choices
    if (awaited === undefined) return offset >= this.#replica.logStart ? stateIn(undefined) : 'free'
    const combined = (runners: readonly JobRunner[]): KeyState => {
      let result: KeyState = 'free'
      for (const { id } of runners) {
        const state = this.#metadata.wasDeregistered(id) ? 'free' : stateIn(id)
        if (state === 'held') return state
        if (result === 'free') result = state
      }
      return result
    }
    if (awaited.every(({ filter }) => filter === undefined)) return combined(awaited)
    const matches = assumedMatches ?? this.matches.of(row)
    if (matches !== undefined) return combined(runnersOf(choices, matches))
    if (combined(awaited.filter(({ filter }) => filter === undefined)) === 'held') return 'held'
    return choices.every((runners) => combined(runners) === 'free') ? 'free' : 'unread'
  }

  /**
   * Returns `undefined` if a batch's new keys fit. Otherwise, it evicts keys, and the check must then be repeated.
   * @param isRelease exempts the keys from the broker's limit, which delayed messages could otherwise fill permanently
   * @returns a promise that rejects with OVERLOADED if too few keys can be evicted
   */
  checkRoom(newCount: number, isRelease = false): Promise<void> | undefined {
    const { heldKeys, info, appliedIndex } = this.#replica
    this.#proposed = this.#proposed.filter(({ index }) => index > appliedIndex)
    const count = this.#proposed.reduce((sum, batch) => sum + batch.count, newCount)
    const usage = this.#usage(count)
    if (usage <= 0.5) return undefined
    const { evictor } = this.#limits.dedupKeyPolicy
    const isFull = heldKeys.size + count > HELD_KEYS_PER_PARTITION_MAX
    if (!isFull && (usage <= 1 || isRelease)) {
      evictor?.start(info.groupId, count)
      return undefined
    }
    const bound = isFull
      ? `${info.name} has reached its limit of ${HELD_KEYS_PER_PARTITION_MAX}`
      : `the broker that leads ${info.name} has reached its limit of ${HELD_KEYS_PER_BROKER_MAX}`
    const evicting = evictor?.makeRoom(info.groupId, count, isFull ? 'partition' : 'broker')
    return Promise.resolve(evicting).then((hasRoom) => {
      if (hasRoom === true) return
      throw new BrokerError(
        'OVERLOADED',
        `${bound} dedup keys of delayed or unfinished jobs. Retry when some have finished, or cancel some`,
        { component: 'broker', outcome: 'no' },
      )
    })
  }

  /** Records the number of new keys in the batch that was proposed at this index. */
  proposed(index: number, count: number): void {
    this.#proposed.push({ index, count })
  }

  /** Keeps these keys until their jobs are removed, because they have just rejected publishes with that option. */
  async keep(hashes: readonly string[]): Promise<void> {
    const rows = hashes
      .flatMap((hash) => this.#replica.heldKeys.get(hash) ?? [])
      .filter(({ group, isKept }) => group !== undefined && isKept !== true)
    if (rows.length > 0) await this.#log({ kept: positionsOf(rows) })
  }

  /** Logs the id of a group for the keys that lack it, so that deleting the group frees them. */
  bind(group: string, consumerId = this.#groups.idOf(group)): void {
    if (consumerId === undefined) return
    for (const row of this.#replica.heldKeys.all())
      if (row.group === group && row.consumerId === undefined) return void this.#log({ group, consumerId })
  }

  /** Removes the keys that have been free for the deduplication window, in the steps of a task. */
  *sweep(): Generator<number, void> {
    const { heldKeys, info, appliedIndex } = this.#replica
    const version = this.#metadata.topicsVersion
    const state = `${appliedIndex}/${version}`
    if (state === this.#idleIn || (this.#skipped.version === version && this.#skipped.count-- > 0)) return
    const { clock, dedupKeyPolicy } = this.#limits
    const now = clock.now()
    const expiredAt = dedupKeyPolicy.expiredAt(info, now)
    const isCrowded = this.#usage(0) > 0.5
    const unbound = new Set<string>()
    const awaited = new Set<string>()
    const expired: HeldKey[] = []
    let freeCount = 0
    let keptCount = 0
    let hasUnread = false
    this.#unread.clear()
    for (const row of heldKeys.all()) {
      yield 1
      if (row.group !== undefined && row.consumerId === undefined) unbound.add(row.group)
      const rank = this.rankOf(row)
      if (rank === 'finished') keptCount++
      if (rank !== 'free') {
        if (row.group !== undefined && row.consumerId === undefined) awaited.add(row.group)
        hasUnread ||= this.#unread.has(row)
        this.#freeSince.delete(row)
        continue
      }
      freeCount++
      const since = this.#freeSince.get(row)
      if (since === undefined) this.#freeSince.set(row, now)
      if (isCrowded || (since ?? Infinity) <= expiredAt) expired.push(row)
    }
    this.#warnOfMissing(awaited)
    const created = [...unbound].filter((group) => this.#groups.idOf(group) !== undefined)
    this.#idleIn = freeCount + created.length === 0 && !hasUnread ? state : undefined
    for (const group of created) this.bind(group)
    this.#skipped = { count: Math.floor(keptCount / KEPT_PER_SWEEP), version }
    yield* this.evict(expired, 'free')
  }

  /**
   * Proposes the removal of keys, in the steps of a task. It checks them again, because a seek or a redrive may have
   * reopened their jobs.
   * @param rank the highest rank that is removed
   * @returns the number of keys
   */
  *evict(rows: readonly HeldKey[], rank: Exclude<KeyRank, 'unfinished'>): Generator<number, number> {
    const { heldKeys } = this.#replica
    let count = 0
    for (let at = 0; at < rows.length; at += REMOVED_AT_ONCE) {
      const page = rows.slice(at, at + REMOVED_AT_ONCE)
      yield page.length
      const removed = page.filter(
        (row) => heldKeys.get(row.hash) === row && ['free', rank].includes(this.rankOf(row)),
      )
      if (removed.length > 0) this.lastEviction = this.#log({ removed: positionsOf(removed) })
      count += removed.length
    }
    return count
  }

  /** Frees the dedup keys of lost messages, so that they can be published again. @throws BrokerError */
  async freeLost(spans: readonly OffsetSpan[]): Promise<void> {
    const { heldKeys } = this.#replica
    await this.free([...heldKeys.all()].filter(({ offset }) => isInSpans(offset, spans)))
    await this.#proposals.propose(encodeRemoveKeys(spans)).decided
  }

  /** @throws BrokerError */
  async free(rows: readonly HeldKey[]): Promise<void> {
    for (let at = 0; at < rows.length; at += REMOVED_AT_ONCE)
      await this.#proposals.propose(
        encodeHeldKeys({ removed: positionsOf(rows.slice(at, at + REMOVED_AT_ONCE)) }),
      ).decided
  }

  #warnOfMissing(groups: ReadonlySet<string>): void {
    const missing = [...groups]
      .filter((group) => this.#groups.awaitedIds(group).length === 0)
      .slice(0, WARNINGS_MAX)
    for (const group of missing)
      if (!this.#missing.has(group)) this.#limits.dedupKeyPolicy.warnOfMissingGroup(this.#replica.info, group)
    this.#missing = new Set(missing)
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

  get #metadata(): MetadataState {
    return this.#limits.dedupKeyPolicy.metadata
  }
}

function positionsOf(rows: readonly HeldKey[]): readonly (readonly [hash: string, offset: number])[] {
  return rows.map(({ hash, offset }) => [hash, offset])
}
