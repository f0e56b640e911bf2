import { withUnboxedFields } from '@sluice/foundation'
import { MessageKind, type NodeId, type RaftMessage } from './types.js'

/** Default field values for all Raft messages, so that they share one V8 object shape. */
export const BLANK: RaftMessage = withUnboxedFields({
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
})

/** The `hint` of a vote request in a leadership transfer, which voters process even if they have a live leader. */
export const BY_TRANSFER = 1
/** The `hint` of the last heartbeat before a group quiesces. Followers then stop their election timers. */
export const QUIESCE = 1
