import type { Entry, HardState, LogIndex, LogView, RaftGroupId, SnapshotMeta, Term } from '../core/types.js'

/** A write to one group's log. It is atomic across a crash. */
export interface LogWrite {
  readonly group: RaftGroupId
  readonly hardState?: HardState | undefined
  /** If set, the log is emptied and restarts after this snapshot. */
  readonly snapshot?: SnapshotMeta | undefined
  /** If set, the log entries from this index on are discarded before `entries` are appended. */
  readonly truncateFrom?: LogIndex | undefined
  /**
   * The entries to append, which must directly follow the log's last entry. The log store keeps references to them, so
   * neither they nor their data may be modified.
   */
  readonly entries?: readonly Entry[]
}

/** One group's log, including submitted writes that are not durable yet. */
export interface GroupStorage extends LogView {
  readonly id: RaftGroupId
  /** 16 bytes that distinguish this group from any other that ever had the same id. */
  readonly uuid: Uint8Array
  readonly name: string
  readonly hardState: HardState
  readonly compactedTerm: Term
  /** Returns the log entries from index `from` to `to`, inclusive, or `undefined` if any of them is not in memory. */
  slice(from: LogIndex, to: LogIndex): readonly Entry[] | undefined
  /**
   * Reads log entries from memory or disk, starting at index `from`: at least one, and more up to index `to` or
   * `bytesMax` of data.
   */
  read(from: LogIndex, to: LogIndex, bytesMax: number): Promise<readonly Entry[]>
  /** Drops the cached entries up to `index`, which must be durable. A store without a cache omits it. */
  evictTo?(index: LogIndex): void
}

/** The logs of all groups of a process. */
export interface LogStore {
  group(id: RaftGroupId): GroupStorage | undefined
  createGroup(id: RaftGroupId, uuid: Uint8Array, name: string): GroupStorage
  /**
   * Submits writes, which are visible in the groups' logs immediately. `done` is called when they are durable, in
   * submission order. Writes without `done` are flushed with a later write, and become durable no later than that
   * write.
   */
  append(writes: readonly LogWrite[], done?: () => void): void
  /** Truncates the start of a group's log up to `index`. */
  compact(id: RaftGroupId, index: LogIndex): void
  removeGroup(id: RaftGroupId): void
  /** How long the oldest in-flight write has been waiting for the disk, in milliseconds. 0 if there is none. */
  readonly stalledMs: number
}
