import type { LogIndex, NodeId } from '../../core/types.js'
import { commandOf } from './fingerprint.js'
import { holds, type InvariantCheck } from './invariant-check.js'

/**
 * Invariant I13. Raft thesis §3.2, "each server applies … in log order". A node applies every entry once, in order and
 * without gaps. A command appears at only one log index, and its client gets only one response.
 */
export function appliedOnce(): InvariantCheck {
  const last = new Map<NodeId, LogIndex>()
  const indexOfSerial = new Map<number, LogIndex>()
  const responded = new Set<number>()
  return {
    opened(replica) {
      last.set(replica.node, replica.applied)
    },
    snapshot({ node }, meta, { isRestored }) {
      if (isRestored) last.set(node, meta.index)
    },
    applied({ node }, entry) {
      const before = last.get(node) ?? 0
      holds(
        entry.index === before + 1,
        'applied in order',
        () => `node ${node} applied entry ${entry.index} after entry ${before}`,
      )
      last.set(node, entry.index)
      const serial = commandOf(entry)?.serial
      if (serial === undefined) return
      const index = indexOfSerial.get(serial)
      if (index === undefined) indexOfSerial.set(serial, entry.index)
      else
        holds(
          index === entry.index,
          'a command has only one index',
          () => `command ${serial} is at log indexes ${index} and ${entry.index}`,
        )
    },
    answered({ serial }) {
      holds(!responded.has(serial), 'a call completes only once', () => `operation ${serial} completed twice`)
      responded.add(serial)
    },
  }
}
