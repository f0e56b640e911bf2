import { ConfigurationError, decodeConfiguration } from './configuration.js'
import { BLANK, QUIESCE } from './message.js'
import type { NodeState } from './node-state.js'
import {
  type Entry,
  EntryKind,
  type LogIndex,
  MessageKind,
  type RaftMessage,
  type SnapshotMeta,
} from './types.js'

/**
 * "If an existing entry conflicts with a new one (same index but different terms), delete the existing entry and all
 * that follow it" (Raft paper, figure 2). Entries are deleted only on a conflict, because a delayed append must not
 * remove later entries that this node has acknowledged.
 */
export function receiveAppend(state: NodeState, message: RaftMessage, entries: readonly Entry[]): void {
  if (!isWellFormed(message, entries)) return
  const last = message.index + entries.length
  if (last <= state.commit) {
    acknowledge(state, message, state.commit)
    return
  }
  // Committed entries are also in the leader's log (§5.4.3), so the consistency check can start at the commit index.
  // That also keeps it out of the truncated prefix.
  const skipped = Math.max(0, state.commit - message.index)
  if (skipped === 0 && state.log.term(message.index) !== message.logTerm) {
    reject(state, message)
    return
  }
  let at = skipped
  while (at < entries.length && state.log.term(entries[at]!.index) === entries[at]!.term) at++
  if (at < entries.length) {
    const index = entries[at]!.index
    if (index <= state.log.lastIndex) state.log.truncate(index)
    state.log.appendReceived(entries, at)
    state.refreshRole()
  }
  // Commit only up to the last entry that this message verified (figure 2: "index of last new entry").
  state.commitTo(Math.min(message.commit, last))
  acknowledge(state, message, last)
}

/**
 * Returns true if a heartbeat proves that this node has lost an entry. The entry at its commit index is committed, and
 * this node has acknowledged it, so no correct log lacks it, however long the heartbeat was delayed.
 */
export function showsLoss({ log, commit }: NodeState, heartbeat: RaftMessage): boolean {
  if (heartbeat.commit <= commit) return false
  const term = log.term(heartbeat.commit)
  return term === undefined || (heartbeat.logTerm !== 0 && term !== heartbeat.logTerm)
}

/**
 * The leader only sends a commit index that this node has acknowledged. The logs must still be checked to match there,
 * because this node may have been rolled back to a log with other entries.
 */
export function receiveHeartbeat(state: NodeState, message: RaftMessage): void {
  const { log } = state
  if (log.lastTerm === message.term || log.term(message.commit) === message.logTerm)
    state.commitTo(Math.min(message.commit, log.lastIndex))
  state.heldByAll = Math.max(state.heldByAll, message.index)
  if (message.hint === QUIESCE && message.commit === state.log.lastIndex && state.commit === message.commit) {
    state.isQuiesced = true
    return
  }
  state.outgoing.send({
    ...BLANK,
    kind: MessageKind.HEARTBEAT_RESPONSE,
    from: state.id,
    to: message.from,
    term: state.term,
    context: message.context,
  })
}

/**
 * Installs a snapshot. "If existing log entry has same index and term as snapshot's last included entry, retain log
 * entries following it" (Raft paper, figure 13). Otherwise the log is reset to start after the snapshot. A snapshot
 * contains only committed state, so its sender and age do not matter.
 */
export function restoreSnapshot(state: NodeState, snapshot: SnapshotMeta): void {
  if (snapshot.index <= state.commit) return
  if (state.log.term(snapshot.index) === snapshot.term) {
    state.commitTo(snapshot.index)
    return
  }
  state.restoredTo(snapshot.index)
  state.log.restore(snapshot)
  state.refreshRole()
}

/** Makes the stale leader step down, which a pre-vote request from this node would not. */
export function rejectStaleLeader(state: NodeState, message: RaftMessage): void {
  state.outgoing.sendAfterPersist({
    ...BLANK,
    kind: MessageKind.APPEND_RESPONSE,
    from: state.id,
    to: message.from,
    term: state.term,
    index: message.index,
    reject: true,
  })
}

export function acknowledge(state: NodeState, message: Pick<RaftMessage, 'from'>, index: LogIndex): void {
  state.outgoing.sendAfterPersist({
    ...BLANK,
    kind: MessageKind.APPEND_RESPONSE,
    from: state.id,
    to: message.from,
    term: state.term,
    index,
  })
}

function reject(state: NodeState, message: RaftMessage): void {
  const hint = state.log.conflictBackOff({ index: message.index, term: message.logTerm })
  state.outgoing.sendAfterPersist({
    ...BLANK,
    kind: MessageKind.APPEND_RESPONSE,
    from: state.id,
    to: message.from,
    term: state.term,
    index: message.index,
    reject: true,
    hint: hint.index,
    hintTerm: hint.term,
  })
}

/** Indexes must be consecutive, and terms must never decrease or exceed the leader's. */
function isWellFormed(message: RaftMessage, entries: readonly Entry[]): boolean {
  if (entries.length !== message.count || message.logTerm > message.term) return false
  let term = message.logTerm
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!
    if (entry.index !== message.index + 1 + i || entry.term < term || entry.term > message.term) return false
    if (entry.kind === EntryKind.CONFIGURATION && !isConfiguration(entry.data)) return false
    term = entry.term
  }
  return true
}

function isConfiguration(bytes: Uint8Array): boolean {
  try {
    decodeConfiguration(bytes)
    return true
  } catch (error) {
    if (error instanceof ConfigurationError) return false
    throw error
  }
}
