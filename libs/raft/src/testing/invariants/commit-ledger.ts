import { decodeConfiguration } from '../../core/configuration.js'
import { type Configuration, EntryKind, type LogIndex, Role, type Term } from '../../core/types.js'
import { fingerprint } from './fingerprint.js'
import type { InvariantCheck, ObservedReplica } from './invariant-check.js'

export interface CommittedEntry {
  readonly term: Term
  readonly fingerprint: number
  /**
   * The current Raft term of the first node on which the entry was seen as committed, at that moment. It may be later
   * than the entry's own term.
   */
  readonly committedIn: Term
}

/** Records every entry that any node of a Raft group has committed, by log index. */
export class CommitLedger implements InvariantCheck {
  readonly #entries: CommittedEntry[] = []
  readonly #configurations: { readonly index: LogIndex; readonly configuration: Configuration }[]

  constructor(initial: Configuration) {
    this.#configurations = [{ index: 0, configuration: initial }]
  }

  get lastIndex(): LogIndex {
    return this.#entries.length
  }

  at(index: LogIndex): CommittedEntry | undefined {
    return this.#entries[index - 1]
  }

  /** Returns the latest committed membership configuration at or before Raft log index `index`. */
  configurationAt(index: LogIndex): Configuration {
    return this.#configurations.findLast((change) => change.index <= index)!.configuration
  }

  /**
   * Records a replica's entries as committed: up to the commit index on a Raft leader, and up to the last applied index
   * on any other node. The second case is needed for a leader that has just committed its own removal from the group,
   * and so is no longer the leader when this method is called.
   */
  stepped(replica: ObservedReplica): void {
    this.#record(replica, replica.role === Role.LEADER ? replica.commit : replica.applied)
  }

  settled(replica: ObservedReplica): void {
    this.#record(replica, replica.commit)
  }

  /** Records a replica's entries up to log index `commit`, except for those that are already known to be committed. */
  #record(replica: ObservedReplica, commit: LogIndex): void {
    for (let index = this.lastIndex + 1; index <= commit; index++) {
      const entry = replica.log.entry(index)
      if (entry === undefined) return
      this.#entries.push({
        term: entry.term,
        fingerprint: fingerprint(entry),
        committedIn: replica.term,
      })
      if (entry.kind === EntryKind.CONFIGURATION)
        this.#configurations.push({ index, configuration: decodeConfiguration(entry.data) })
    }
  }
}
