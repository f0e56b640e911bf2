import { decodeConfiguration } from '../../core/configuration.js'
import { type Configuration, EntryKind, type LogIndex, Role, type Term } from '../../core/types.js'
import { fingerprint } from './fingerprint.js'
import type { InvariantCheck, ObservedReplica } from './invariant-check.js'

export interface CommittedEntry {
  readonly term: Term
  readonly fingerprint: number
  /** The term of the first node that was seen to commit the entry. */
  readonly committedIn: Term
}

/** Records every entry that any node of a group has committed, by index. */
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

  /** Returns the latest committed configuration at or before `index`. */
  configurationAt(index: LogIndex): Configuration {
    return this.#configurations.findLast((change) => change.index <= index)!.configuration
  }

  /**
   * Records a leader's commits before its followers learn of them. A leader that the committed entry removed has
   * already stepped down, so for other roles the applied entries are recorded.
   */
  stepped(replica: ObservedReplica): void {
    this.#record(replica, replica.role === Role.LEADER ? replica.commit : replica.applied)
  }

  settled(replica: ObservedReplica): void {
    this.#record(replica, replica.commit)
  }

  /** Records the entries that no node had committed before. */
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
