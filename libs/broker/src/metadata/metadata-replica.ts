import { decodeJson, type MetadataChunk, type MetadataChunkCall } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay, invariant } from '@sluice/foundation'
import {
  encodeMetadataCommand,
  isAdmittedWhileHeld,
  type MetadataChanges,
  type MetadataCommand,
  MetadataState,
  parseMetadataCommand,
  RUNNING_LEVELS,
} from '@sluice/metadata'
import type { StoredMetadata } from '@sluice/persistence'
import {
  type Entry,
  EntryKind,
  type GroupState,
  type RaftGroup,
  Role,
  type SnapshotSource,
  type StateMachine,
} from '@sluice/raft'
import type { ClusterLimits } from '../cluster-limits.js'
import { type Decision, MetadataAdmission } from './metadata-admission.js'
import { EndWaiters } from '../replica/end-waiters.js'
import { IndexWatch } from '../replica/index-watch.js'
import { PendingProposals } from '../replica/pending-proposals.js'
import { type MetadataCopy, openMetadataSnapshot, readMetadataSnapshot } from './metadata-snapshot.js'
import { type IndexedCommand, PAGE_COMMANDS_MAX, RecentCommands } from './recent-commands.js'
import { SnapshotDownloads } from './snapshot-downloads.js'

const ADOPTION_WAIT_MS = 2000

export interface MetadataEntries {
  readonly entries: readonly IndexedCommand[]
  /** The metadata version that the follower has after applying this response. */
  readonly version: number
}

/**
 * How long a long poll for metadata changes waits for the first change, and then for further changes to batch with it.
 */
export interface FollowPace {
  readonly waitMs: number
  readonly gatherMs: number
}

export class MetadataReplica implements StateMachine {
  readonly indexWatch = new IndexWatch(() => this.#appliedIndex)
  #state: MetadataState
  readonly #persist: (copy: MetadataCopy) => Promise<unknown>
  readonly #admission: MetadataAdmission
  readonly #pending = new PendingProposals<Decision>()
  readonly #waiters = new EndWaiters()
  readonly #listeners = new Set<(changes: readonly MetadataChanges[] | undefined) => void>()
  readonly #downloads = new SnapshotDownloads(() => this.copy())
  #group: RaftGroup | undefined
  #recent: RecentCommands
  #appliedIndex: number
  #appliedTerm = 0
  #commitAtStart = Infinity
  #leading: GroupState = { role: Role.FOLLOWER, term: 0, leader: 0 }
  /** True while this replica is the leader and has applied the first entry of its term. */
  #serving = false

  /** @param persist replaces the metadata in the database with a copy from another broker */
  constructor(
    stored: StoredMetadata | undefined,
    persist: (copy: MetadataCopy) => Promise<unknown>,
    limits: ClusterLimits,
  ) {
    this.#persist = persist
    this.#admission = new MetadataAdmission(limits, {
      state: () => this.#state,
      append: (command) => this.#append(command),
    })
    this.#state = stored?.state ?? new MetadataState()
    this.#appliedIndex = stored?.appliedIndex ?? 0
    this.#appliedTerm = stored?.appliedTerm ?? 0
    this.#recent = new RecentCommands(this.#appliedIndex)
  }

  attach(group: RaftGroup): void {
    invariant(this.#group === undefined, 'a replica is attached to only one Raft group')
    this.#group = group
    this.#commitAtStart = group.commit
  }

  /** True once the entries that were committed before this broker started have been applied. */
  get isReplayed(): boolean {
    return this.#appliedIndex >= this.#commitAtStart
  }

  get group(): RaftGroup {
    invariant(this.#group !== undefined, 'the replica is attached to its Raft group')
    return this.#group
  }

  /** Do not keep the reference across an `await`, because a snapshot replaces the object. */
  get state(): MetadataState {
    return this.#state
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get appliedTerm(): number {
    return this.#appliedTerm
  }

  get serving(): boolean {
    return this.#serving
  }

  get leader(): number {
    return this.#leading.leader
  }

  /** The listener receives each applied batch's changes in order, or `undefined` after a snapshot. */
  onChange(listener: (changes: readonly MetadataChanges[] | undefined) => void): void {
    this.#listeners.add(listener)
  }

  apply(entries: readonly Entry[]): void {
    const changes: MetadataChanges[] = []
    this.#recent.trim({ isDownloading: this.#downloads.isActive })
    for (const entry of entries) {
      this.#applyEntry(entry, changes)
      this.indexWatch.advance()
    }
    if (changes.length > 0) for (const listener of this.#listeners) listener(changes)
    this.#waiters.advanced(this.#appliedIndex + 1)
  }

  stateChanged(state: GroupState): void {
    const before = this.#leading
    this.#leading = state
    if (state.role === before.role && state.term === before.term) return
    this.#serving = false
    this.#pending.leadershipLost(state.leader)
  }

  /**
   * Proposes a command, and resolves once it is committed and applied locally. A rejected command is returned as a
   * result, not thrown.
   * @throws BrokerError NOT_LEADER, NO_QUORUM, OVERLOADED
   */
  async propose(command: MetadataCommand): Promise<Decision> {
    if (!this.#serving) throw this.#notLeader()
    if (this.state.settings.featureLevel < RUNNING_LEVELS.min && !isAdmittedWhileHeld(command))
      throw new BrokerError('NO_QUORUM', 'the cluster is raising its feature level; retry later', {
        component: 'broker',
        outcome: 'no',
      })
    // A command above the feature level must not reach the log: an older broker could not parse it, and would exit.
    const rejection = this.state.levelRejection(command)
    if (rejection !== undefined) return { version: this.#appliedIndex, result: rejection }
    return this.#admission.propose(command)
  }

  async #append(command: MetadataCommand): Promise<Decision> {
    // The command may have waited for admission.
    if (!this.#serving) throw this.#notLeader()
    const outcome = this.group.propose([encodeMetadataCommand(command)])
    if (outcome.kind === 'accepted') return this.#pending.wait(outcome.firstIndex, outcome.term)
    if (outcome.kind === 'overloaded')
      throw new BrokerError('OVERLOADED', 'too many metadata changes are in flight; retry later', {
        component: 'broker',
      })
    throw this.#notLeader()
  }

  /**
   * Returns the metadata changes after Raft index `from`. If there are none, waits up to `waitMs` for one, then another
   * `gatherMs` to batch more. Returns `undefined` if the follower needs a snapshot.
   * @throws BrokerError NOT_LEADER if this broker knows no leader, because its metadata may then be stale
   */
  async follow(from: number, { waitMs, gatherMs }: FollowPace): Promise<MetadataEntries | undefined> {
    if (this.#leading.leader === 0) throw this.#notLeader()
    if (from >= this.#appliedIndex && waitMs > 0) await this.#waiters.wait({ offset: from }, waitMs)
    const lag = this.#appliedIndex - from
    if (gatherMs > 0 && lag > 0 && lag < PAGE_COMMANDS_MAX) await delay(gatherMs)
    if (from < this.#recent.from) return undefined
    const { entries, hasMore } = this.#recent.pageAfter(from)
    return { entries, version: hasMore ? entries.at(-1)![0] : this.#appliedIndex }
  }

  /**
   * Returns a chunk of a snapshot from which `follow` can continue.
   * @throws BrokerError NOT_LEADER if this replica has not reached `indexMin`; INVALID_REQUEST
   */
  readChunk(call: MetadataChunkCall): MetadataChunk {
    if (this.#appliedIndex < call.indexMin) throw this.#notLeader()
    return this.#downloads.read({ ...call, indexMin: Math.max(call.indexMin, this.#recent.from) })
  }

  copy(): MetadataCopy {
    return {
      index: this.#appliedIndex,
      term: this.#appliedTerm,
      configuration: Buffer.from(this.group.configurationAt(this.#appliedIndex)).toString('base64'),
      state: this.state.snapshot(),
    }
  }

  openSnapshot(): Promise<SnapshotSource> {
    const index = this.#appliedIndex
    const meta = { index, term: this.#appliedTerm, configuration: this.group.configurationAt(index) }
    return openMetadataSnapshot(meta, this.state.snapshot())
  }

  /** Installs a peer's snapshot. The database is written first, so that after a restart it matches the Raft log. */
  async restore(source: SnapshotSource): Promise<void> {
    const { index, term, configuration } = source.meta
    const state = await readMetadataSnapshot(source)
    const encoded = Buffer.from(configuration).toString('base64')
    await this.#persist({ index, term, configuration: encoded, state: state.snapshot() })
    this.#state = state
    this.#appliedIndex = index
    this.#appliedTerm = term
    this.#recent = new RecentCommands(index)
    this.#waiters.advanced(index + 1)
    for (const listener of this.#listeners) listener(undefined)
  }

  /**
   * Replaces the state in memory with another broker's, after applying the commands that follow its `index`.
   * @throws BrokerError TIMEOUT if this replica does not have those commands
   */
  async adopt(state: MetadataState, index: number): Promise<void> {
    if (index > this.#appliedIndex) await this.indexWatch.at(index, ADOPTION_WAIT_MS, () => Promise.resolve())
    if (index > this.#appliedIndex || index < this.#recent.from)
      throw new BrokerError('TIMEOUT', `cannot continue from the metadata at index ${index}; retry later`)
    for (let after = index; ; after = state.version) {
      const { entries, hasMore } = this.#recent.pageAfter(after)
      for (const [at, command] of entries) state.apply(at, command)
      if (!hasMore) break
    }
    this.#state = state
    this.#downloads.close()
    for (const listener of this.#listeners) listener(undefined)
  }

  /**
   * Returns a metadata version that includes every change committed before this call. @throws BrokerError NOT_LEADER
   */
  currentVersion(): Promise<number> {
    if (this.#leading.leader === 0) return Promise.reject(this.#notLeader())
    return new Promise((resolve, reject) => {
      this.group.readIndex((outcome) => {
        if (outcome.kind === 'ready') resolve(outcome.index)
        else reject(this.#notLeader())
      })
    })
  }

  close(): void {
    this.#downloads.close()
    this.#serving = false
    this.#pending.leadershipLost(0)
    this.#waiters.reject(new BrokerError('SHUTTING_DOWN', 'this broker is stopping', { component: 'broker' }))
  }

  #applyEntry(entry: Entry, allChanges: MetadataChanges[]): void {
    this.#appliedIndex = entry.index
    this.#appliedTerm = entry.term
    if (entry.kind !== EntryKind.COMMAND) {
      if (this.#leading.role === Role.LEADER && entry.term === this.#leading.term) this.#serving = true
      return
    }
    const command = parseMetadataCommand(decodeJson(entry.data))
    const { result, changes } = this.state.apply(entry.index, command)
    this.#recent.add(entry.index, command, entry.data.length)
    this.#pending.applied(entry.index, entry.term, { version: entry.index, result })
    allChanges.push(changes)
  }

  #notLeader(): BrokerError {
    const { leader } = this.#leading
    return new BrokerError('NOT_LEADER', 'this broker is not the metadata leader', {
      component: 'broker',
      outcome: 'no',
      ...(leader > 0 ? { leaderId: leader } : {}),
    })
  }
}
