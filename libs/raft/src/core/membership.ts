import { invariant } from '@sluice/foundation'
import { membersOf } from './configuration.js'
import { ConfigurationPool, type PooledConfiguration } from './configuration-pool.js'
import {
  type Configuration,
  type Entry,
  EntryKind,
  type LogIndex,
  type LogView,
  type NodeId,
} from './types.js'

/**
 * A membership configuration in the Raft log, linked to the previous one, which applies again if this one's log entry
 * is discarded.
 */
interface Change {
  /** Raft log index of the membership configuration's entry, or 0 for the initial configuration. */
  readonly index: LogIndex
  readonly to: PooledConfiguration
  earlier: Change | undefined
}

/**
 * Tracks the membership configurations in a Raft log. The latest one is active: "a server always uses the latest
 * configuration in its log, regardless of whether the entry is committed" (Raft paper §6). Discarding a log suffix
 * reverts the configurations in that suffix.
 */
export class Membership {
  readonly #self: NodeId
  readonly #pool: ConfigurationPool
  /**
   * The latest membership configuration, which heads a linked list of earlier ones. The list ends with the
   * configuration at the Raft log's truncation point.
   */
  #newest: Change
  #isVoter = false

  constructor(self: NodeId, initial: Configuration, log: LogView, pool = new ConfigurationPool()) {
    this.#self = self
    this.#pool = pool
    const base = log.baseConfiguration
    this.#newest =
      base === undefined
        ? { index: 0, to: pool.of(initial), earlier: undefined }
        : { index: log.compactedIndex, to: pool.decode(base), earlier: undefined }
    for (const entry of log.configurationEntries()) this.#add(entry)
    this.#derive()
  }

  /** The active Raft membership configuration: the latest one in the log. */
  get configuration(): Configuration {
    return this.#newest.to.configuration
  }

  /** Log index of the entry that holds the active Raft membership configuration, or 0 for the initial configuration. */
  get index(): LogIndex {
    return this.#newest.index
  }

  /** All members of the Raft group except this node. */
  get peers(): readonly NodeId[] {
    return membersOf(this.configuration).filter((id) => id !== this.#self)
  }

  get isVoter(): boolean {
    return this.#isVoter
  }

  /** True if this node is a non-voting member of the Raft group. */
  get isLearner(): boolean {
    return !this.#isVoter && this.configuration.learners.includes(this.#self)
  }

  /**
   * Returns true if this node may start an election. "A server that is not part of its own latest configuration should
   * still start new elections, as it might still be needed until the C_new entry is committed" (Raft thesis §4.2.2).
   * The remaining members may lack entries that only this node has.
   */
  mayLead(commit: LogIndex): boolean {
    const before = this.#newest.earlier?.to.configuration
    return this.#isVoter || (this.index > commit && before !== undefined && this.#votes(before))
  }

  isVotingPeer(id: NodeId): boolean {
    const { voters, votersOutgoing } = this.configuration
    return id !== this.#self && (voters.includes(id) || votersOutgoing.includes(id))
  }

  /**
   * Returns the encoded membership configuration at Raft log index `index`, which must not be before the log's
   * truncation point.
   */
  at(index: LogIndex): Uint8Array {
    return this.#changeAt(index).to.bytes
  }

  /**
   * Updates the membership if an appended Raft log entry is a configuration, and returns the entry to store. A
   * configuration entry's data is replaced by an identical copy that Raft groups share.
   */
  appended(entry: Entry): Entry {
    const { index, term, kind } = entry
    if (kind !== EntryKind.CONFIGURATION) return entry
    const { bytes } = this.#add(entry)
    this.#derive()
    return { index, term, kind, data: bytes }
  }

  /** Reverts the membership configurations at and after Raft log index `index`, whose entries were discarded. */
  truncated(index: LogIndex): void {
    if (this.index < index) return
    this.#newest = this.#changeAt(index - 1)
    invariant(this.index < index, 'the Raft log can only discard entries after its truncation point')
    this.#derive()
  }

  /**
   * Drops the membership configurations that were already superseded at `index`, after the Raft log's prefix was
   * truncated up to that index.
   */
  compacted(index: LogIndex): void {
    this.#changeAt(index).earlier = undefined
  }

  /** Resets the Raft group's membership to the configuration stored in a snapshot. */
  restored(index: LogIndex, bytes: Uint8Array): void {
    this.#newest = { index, to: this.#pool.decode(bytes), earlier: undefined }
    this.#derive()
  }

  #add({ index, data }: Entry): PooledConfiguration {
    const to = this.#pool.decode(data)
    this.#newest = { index, to, earlier: this.#newest }
    return to
  }

  /** Returns the membership configuration that was active at Raft log index `index`, or else the oldest known one. */
  #changeAt(index: LogIndex): Change {
    let change = this.#newest
    while (change.index > index && change.earlier !== undefined) change = change.earlier
    return change
  }

  #derive(): void {
    this.#isVoter = this.#votes(this.configuration)
  }

  #votes({ voters, votersOutgoing }: Configuration): boolean {
    return voters.includes(this.#self) || votersOutgoing.includes(this.#self)
  }
}
