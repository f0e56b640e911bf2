import type { RaftGroupId } from '../core/types.js'
import type { SnapshotStoreEvent } from '../snapshot/snapshot-event.js'

/** Events that a node reports, for logs and metrics. */
export type NodeEvent =
  | SnapshotStoreEvent
  /**
   * A peer connected or disconnected. `peer` is its address, or its name if it is an observer, which has no address.
   */
  | { readonly kind: 'peer-up' | 'peer-down'; readonly peer: string }
  /**
   * This node has no data, and is waiting for the listed members to tell it whether the group is new, or which state it
   * has to recover. Reported again when the set of members changes.
   */
  | { readonly kind: 'waits-for-members'; readonly members: readonly string[]; readonly reason: string }
  /**
   * This node or the peer rejected a connection. The code NODE_REPLACED means that the rejected node's id is known with
   * a different data directory UUID, and that the node cannot recover: it runs an older version, or was started with a
   * data directory that has since been replaced. Remove that node from the group and add it again.
   */
  | {
      readonly kind: 'peer-refused'
      /** The side that rejected the connection. */
      readonly by: 'self' | 'peer'
      readonly peer: string
      readonly code: string
      readonly message: string
    }
  /** This node cannot listen on its address, so it is unreachable. Reported for the first and the last attempt. */
  | { readonly kind: 'not-bound'; readonly error: Error }
  /** A Raft snapshot could not be created, sent or received. The operation is retried. */
  | { readonly kind: 'snapshot-failed'; readonly group: RaftGroupId; readonly error: Error }
  /**
   * An incomplete (torn) write was removed from the end of the write-ahead log at startup. Those bytes were never
   * acknowledged.
   */
  | { readonly kind: 'torn-tail-cut'; readonly file: string; readonly sizeBytes: number }
  /** This node's data was reverted to an earlier state. It recovers from the other members before it votes again. */
  | { readonly kind: 'rolled-back'; readonly evidence: string }
  /** The file `marks.json` could not be read or written, so a peer's rollback may be detected later or not at all. */
  | { readonly kind: 'marks-failed'; readonly error: Error }
  /** The node stopped after a fatal error. Acknowledged log entries are safe. The process must exit and restart. */
  | { readonly kind: 'failed'; readonly error: Error }
