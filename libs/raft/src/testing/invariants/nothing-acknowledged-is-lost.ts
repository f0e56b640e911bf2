import type { LogIndex } from '../../core/types.js'
import { commandOf } from './fingerprint.js'
import { holds, type InvariantCheck } from './invariant-check.js'

/**
 * Invariant I14. Raft paper §8, "committed entries will never be lost". Every member eventually applies each
 * acknowledged write at the acknowledged index. No member applies a rejected write.
 */
export function nothingAcknowledgedIsLost(): InvariantCheck {
  const done = new Map<number, LogIndex>()
  const rejected = new Set<number>()
  const indexOfSerial = new Map<number, LogIndex>()
  return {
    answered({ serial, kind, outcome, index }) {
      if (kind === 'read') return
      if (outcome === 'done') done.set(serial, index)
      if (outcome !== 'refused') return
      rejected.add(serial)
      holds(
        !indexOfSerial.has(serial),
        'a rejected write is never applied',
        () => `write ${serial} was rejected after it was applied`,
      )
    },
    applied(_replica, entry) {
      const serial = commandOf(entry)?.serial
      if (serial === undefined || indexOfSerial.has(serial)) return
      indexOfSerial.set(serial, entry.index)
      holds(
        !rejected.has(serial),
        'a rejected write is never applied',
        () => `write ${serial} was applied at log index ${entry.index}`,
      )
    },
    converged(members) {
      for (const { node, applied } of members)
        for (const [serial, index] of done)
          holds(
            applied >= index && indexOfSerial.get(serial) === index,
            'nothing acknowledged is lost',
            () => `node ${node} lacks write ${serial} at log index ${index}`,
          )
    },
  }
}
