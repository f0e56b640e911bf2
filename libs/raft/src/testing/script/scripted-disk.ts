import type { HardState, LogIndex, RaftOutput } from '../../core/types.js'
import type { MemoryLog } from '../../storage/memory-log.js'

/** A node's storage, both as it was written and as it would be found after a crash. */
export class ScriptedDisk {
  /** The Raft log with all writes, including those that are not durable yet. */
  #log: MemoryLog
  /** The Raft log with only the durable writes, as it would be found after a crash. */
  #syncedLog: MemoryLog
  #syncedState: HardState
  readonly #unsynced: RaftOutput[] = []

  constructor(log: MemoryLog, hardState: HardState) {
    this.#syncedLog = log
    this.#syncedState = hardState
    this.#log = log.clone()
  }

  get log(): MemoryLog {
    return this.#log
  }

  get syncedLog(): MemoryLog {
    return this.#syncedLog
  }

  get syncedState(): HardState {
    return this.#syncedState
  }

  write(output: RaftOutput): void {
    this.#log.write(output)
    this.#unsynced.push(output)
  }

  /** Makes the oldest unsynced write durable. */
  sync(): void {
    const output = this.#unsynced.shift()
    if (output === undefined) return
    this.#syncedLog.write(output)
    this.#syncedState = output.hardState ?? this.#syncedState
  }

  /**
   * Truncates the Raft log's prefix up to the applied entry at `index`. The simulated disk keeps two versions of the
   * log, one with all writes and one with only the durable writes. Both are truncated: applied entries are durable, so
   * both have that entry. Has no effect if the version with all writes already starts after `index`, for example
   * because of a snapshot that is not durable yet.
   */
  compact(index: LogIndex): void {
    if (index <= this.#log.compactedIndex) return
    this.#log.compact(index)
    this.#syncedLog.compact(index)
  }

  /**
   * Simulates a crash: drops the unsynced writes, except for the oldest `kept` of them, which had already reached the
   * disk.
   */
  crash(kept: number): void {
    for (let i = 0; i < kept; i++) this.sync()
    this.#unsynced.length = 0
    this.#log = this.#syncedLog.clone()
  }
}
