import { MessageKind, type NodeId, type RaftMessage } from './types.js'

/** Default field values for all Raft messages, so that they share one V8 object shape. */
export const BLANK: RaftMessage = {
  kind: MessageKind.HEARTBEAT,
  from: 0 as NodeId,
  to: 0 as NodeId,
  term: 0,
  index: 0,
  logTerm: 0,
  commit: 0,
  reject: false,
  hint: 0,
  hintTerm: 0,
  context: 0,
  count: 0,
}

/**
 * Value of the `hint` field that marks a Raft vote request as part of a leadership transfer. Voters process such a
 * request even if they have a live leader.
 */
export const BY_TRANSFER = 1
/**
 * Value of the `hint` field that marks the leader's last heartbeat before an idle Raft group stops sending them
 * (quiesces). Followers then stop their election timers.
 */
export const QUIESCE = 1
