import { MessageKind, type NodeId, type RaftMessage } from './types.js'

/** Template for all messages, so that they share one object shape. */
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

/** `hint` of a VOTE during a leadership transfer. Voters process it even if they have a live leader. */
export const BY_TRANSFER = 1
/** `hint` of the last HEARTBEAT before a group quiesces. Followers stop their election timers. */
export const QUIESCE = 1
