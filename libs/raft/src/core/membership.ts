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

/** Links to the previous configuration, which applies again if this entry is discarded. */
interface Change {
  /** 0 for the initial configuration. */
  readonly index: LogIndex
  readonly to: PooledConfiguration
  earlier: Change | undefined
}

/**
 * Tracks the configurations in a log. The latest one is active: "a server always uses the latest configuration in its
 * log, regardless of whether the entry is committed" (Raft paper §6). Discarding a log suffix reverts the
 * configurations in that suffix.
 */
export class Membership {
  readonly #self: NodeId
  readonly #pool: ConfigurationPool
  /** Head of a list that ends with the configuration at the log's truncation point. */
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

  get configuration(): Configuration {
    return this.#newest.to.configuration
  }

  /** 0 for the initial configuration. */
  get index(): LogIndex {
    return this.#newest.index
  }

  get peers(): readonly NodeId[] {
    return membersOf(this.configuration).filter((id) => id !== this.#self)
  }

  get isVoter(): boolean {
    return this.#isVoter
  }

  get isLearner(): boolean {
    return !this.#isVoter && this.configuration.learners.includes(this.#self)
  }

  /**
   * "A server that is not part of its own latest configuration should still start new elections, as it might still be
   * needed until the C_new entry is committed" (Raft thesis §4.2.2). The remaining members may lack entries that only
   * this node has.
   */
  mayLead(commit: LogIndex): boolean {
    const before = this.#newest.earlier?.to.configuration
    return this.#isVoter || (this.index > commit && before !== undefined && this.#votes(before))
  }

  isVotingPeer(id: NodeId): boolean {
    const { voters, votersOutgoing } = this.configuration
    return id !== this.#self && (voters.includes(id) || votersOutgoing.includes(id))
  }

  /** `index` must not be before the log's truncation point. */
  at(index: LogIndex): Uint8Array {
    return this.#changeAt(index).to.bytes
  }

  /** Returns the configuration in effect at `index`, with the index of its entry. */
  activeAt(index: LogIndex): {
    readonly configuration: Configuration
    readonly configurationIndex: LogIndex
  } {
    const change = this.#changeAt(index)
    return { configuration: change.to.configuration, configurationIndex: change.index }
  }

  /** Returns the entry to store, in which a configuration's data is replaced by the pooled copy. */
  appended(entry: Entry): Entry {
    const { index, term, kind } = entry
    if (kind !== EntryKind.CONFIGURATION) return entry
    const { bytes } = this.#add(entry)
    this.#derive()
    return { index, term, kind, data: bytes }
  }

  /** Reverts the configurations at and after `index`. */
  truncated(index: LogIndex): void {
    if (this.index < index) return
    this.#newest = this.#changeAt(index - 1)
    invariant(this.index < index, 'the Raft log can only discard entries after its truncation point')
    this.#derive()
  }

  /** Drops the configurations that were already superseded at `index`. */
  compacted(index: LogIndex): void {
    this.#changeAt(index).earlier = undefined
  }

  restored(index: LogIndex, bytes: Uint8Array): void {
    this.#newest = { index, to: this.#pool.decode(bytes), earlier: undefined }
    this.#derive()
  }

  #add({ index, data }: Entry): PooledConfiguration {
    const to = this.#pool.decode(data)
    this.#newest = { index, to, earlier: this.#newest }
    return to
  }

  /** Falls back to the oldest known configuration. */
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
