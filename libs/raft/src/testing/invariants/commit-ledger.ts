import { decodeConfiguration } from '../../core/configuration.js'
import { type Configuration, EntryKind, type LogIndex, Role, type Term } from '../../core/types.js'
import { fingerprint } from './fingerprint.js'
import type { InvariantCheck, ObservedReplica } from './invariant-check.js'

export interface CommittedEntry {
  readonly term: Term
  readonly fingerprint: number
  /** The Raft term that a node was in when it became the first to be seen committing the entry. */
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
   * Records the entries that a Raft leader has committed, before its followers learn of them. For any other node, it
   * records the applied entries. That covers a leader that commits its own removal, because it has already stepped down
   * when this is called.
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
