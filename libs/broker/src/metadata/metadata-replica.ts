import { decodeJson } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay, invariant } from '@sluice/foundation'
import {
  encodeMetadataCommand,
  type MetadataChanges,
  type MetadataCommand,
  type MetadataResult,
  type MetadataSnapshot,
  MetadataState,
  parseMetadataCommand,
} from '@sluice/metadata'
import {
  type Entry,
  EntryKind,
  type GroupState,
  type RaftGroup,
  Role,
  type SnapshotSource,
  type StateMachine,
} from '@sluice/raft'
import { EndWaiters } from '../replica/end-waiters.js'
import { PendingProposals } from '../replica/pending-proposals.js'
import { MetadataSnapshotSource, readMetadataSnapshot } from './metadata-snapshot.js'

/**
 * Number of recent metadata commands kept for the processes, such as managers, that follow the metadata by long
 * polling. A follower that lags further receives a snapshot.
 */
const RECENT_MAX = 10_000
/** Maximum number of metadata commands in one response to a process that follows the metadata. */
const ENTRIES_PER_RESPONSE = 2000

export interface MetadataEntries {
  readonly snapshot?: MetadataSnapshot
  readonly entries: readonly (readonly [index: number, command: MetadataCommand])[]
  /** The metadata version that the follower has after applying this response. */
  readonly version: number
}

export interface MetadataCopy {
  readonly index: number
  readonly term: number
  /** The Raft configuration at `index`, in base64. */
  readonly configuration: string
  readonly state: MetadataSnapshot
}

/**
 * How long a long poll for metadata changes waits for the first change, and then for further changes to batch with it.
 */
export interface FollowPace {
  readonly waitMs: number
  readonly gatherMs: number
}

export interface Decision {
  readonly version: number
  readonly result: MetadataResult
}

/** This broker's replica of the cluster metadata: the state machine of the metadata Raft group. */
export class MetadataReplica implements StateMachine {
  #state: MetadataState
  readonly #persist: (copy: MetadataCopy) => Promise<unknown>
  readonly #pending = new PendingProposals<Decision>()
  readonly #waiters = new EndWaiters()
  readonly #listeners = new Set<(changes: readonly MetadataChanges[] | undefined) => void>()
  #group: RaftGroup | undefined
  #recent: (readonly [index: number, command: MetadataCommand])[] = []
  /**
   * A process whose copy of the metadata is at this Raft index or later can catch up from the recent commands, without
   * a snapshot.
   */
  #recentFrom: number
  #appliedIndex: number
  #appliedTerm = 0
  #leading: GroupState = { role: Role.FOLLOWER, term: 0, leader: 0 }
  /** True while this replica is the leader and has applied the first entry of its term. */
  #serving = false

  /** @param persist replaces the metadata in the database with a copy from another broker */
  constructor(
    stored:
      { readonly appliedIndex: number; readonly appliedTerm: number; readonly snapshot: unknown } | undefined,
    persist: (copy: MetadataCopy) => Promise<unknown>,
  ) {
    this.#persist = persist
    this.#state = stored === undefined ? new MetadataState() : MetadataState.fromJSON(stored.snapshot)
    this.#appliedIndex = stored?.appliedIndex ?? 0
    this.#appliedTerm = stored?.appliedTerm ?? 0
    this.#recentFrom = this.#appliedIndex
  }

  attach(group: RaftGroup): void {
    invariant(this.#group === undefined, 'a replica is attached to only one Raft group')
    this.#group = group
  }

  get group(): RaftGroup {
    invariant(this.#group !== undefined, 'the replica is attached to its Raft group')
    return this.#group
  }

  /**
   * The current cluster metadata. Do not keep the reference across an `await`, because a snapshot replaces the object.
   */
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

  /**
   * Registers a listener that receives the ordered metadata changes of each batch of applied Raft entries, or
   * `undefined` after a snapshot has replaced the metadata.
   */
  onChange(listener: (changes: readonly MetadataChanges[] | undefined) => void): void {
    this.#listeners.add(listener)
  }

  apply(entries: readonly Entry[]): void {
    const changes: MetadataChanges[] = []
    for (const entry of entries) this.#applyEntry(entry, changes)
    if (changes.length > 0) for (const listener of this.#listeners) listener(changes)
    if (this.#recent.length > RECENT_MAX * 2) {
      this.#recent = this.#recent.slice(-RECENT_MAX)
      this.#recentFrom = this.#recent[0]![0] - 1
    }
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
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async propose(command: MetadataCommand): Promise<Decision> {
    if (!this.#serving) throw this.#notLeader()
    // A command above the feature level must not reach the log: an older broker could not parse it, and would exit.
    const rejection = this.state.levelRejection(command)
    if (rejection !== undefined) return { version: this.#appliedIndex, result: rejection }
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
   * `gatherMs` to batch more.
   * @throws BrokerError NOT_LEADER if this broker knows no leader, because its metadata may then be stale
   */
  async follow(from: number, { waitMs, gatherMs }: FollowPace): Promise<MetadataEntries> {
    if (this.#leading.leader === 0) throw this.#notLeader()
    if (from >= this.#appliedIndex && waitMs > 0) await this.#waiters.wait({ offset: from }, waitMs)
    const lag = this.#appliedIndex - from
    if (gatherMs > 0 && lag > 0 && lag < ENTRIES_PER_RESPONSE) await delay(gatherMs)
    if (from < this.#recentFrom)
      return { snapshot: this.state.toJSON(), entries: [], version: this.#appliedIndex }
    const position = this.#positionAfter(from)
    const entries = this.#recent.slice(position, position + ENTRIES_PER_RESPONSE)
    const complete = entries.length < ENTRIES_PER_RESPONSE
    return { entries, version: complete ? this.#appliedIndex : entries.at(-1)![0] }
  }

  /** Returns the complete current metadata, for a broker whose database has lost it. */
  copy(): MetadataCopy {
    return {
      index: this.#appliedIndex,
      term: this.#appliedTerm,
      configuration: Buffer.from(this.group.configurationAt(this.#appliedIndex)).toString('base64'),
      state: this.state.toJSON(),
    }
  }

  openSnapshot(): Promise<SnapshotSource> {
    const index = this.#appliedIndex
    const meta = { index, term: this.#appliedTerm, configuration: this.group.configurationAt(index) }
    return Promise.resolve(new MetadataSnapshotSource(meta, this.state.toJSON()))
  }

  /** Installs a peer's snapshot. The database is written first, so that after a restart it matches the Raft log. */
  async restore(source: SnapshotSource): Promise<void> {
    const { index, term, configuration } = source.meta
    const state = await readMetadataSnapshot(source)
    const encoded = Buffer.from(configuration).toString('base64')
    await this.#persist({ index, term, configuration: encoded, state: state.toJSON() })
    this.#state = state
    this.#appliedIndex = index
    this.#appliedTerm = term
    this.#recent = []
    this.#recentFrom = index
    this.#waiters.advanced(index + 1)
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
    this.#recent.push([entry.index, command])
    this.#pending.applied(entry.index, entry.term, { version: entry.index, result })
    allChanges.push(changes)
  }

  /** Returns the position in `#recent` of the first metadata command after Raft index `index`. */
  #positionAfter(index: number): number {
    let low = 0
    let high = this.#recent.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#recent[middle]![0] <= index) low = middle + 1
      else high = middle
    }
    return low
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
