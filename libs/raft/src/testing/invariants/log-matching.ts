import { type Entry, type LogIndex, MessageKind, type NodeId, type Term } from '../../core/types.js'
import type { MemoryLog } from '../../storage/memory-log.js'
import { fingerprint } from './fingerprint.js'
import { holds, type InvariantCheck } from './invariant-check.js'

const TERMS_MAX = 0x10_0000

/**
 * Invariant I5. Raft paper, figure 3: "if two logs contain an entry with the same index and term, then the logs are
 * identical in all entries up through the given index." It is checked by induction: an index and a term always identify
 * one entry and the term of its predecessor. An entry counts once it is durable or was sent, because before that a
 * crash may erase it.
 */
export function logMatching(): InvariantCheck {
  const known = new Map<number, { previousTerm: Term; fingerprint: number }>()

  function record(entry: Entry, previousTerm: Term): void {
    const key = entry.index * TERMS_MAX + entry.term
    if (!known.has(key)) known.set(key, { previousTerm, fingerprint: fingerprint(entry) })
  }

  function check(node: NodeId, entry: Entry, previousTerm: Term): void {
    const { index, term } = entry
    const before = known.get(index * TERMS_MAX + term)
    holds(
      before === undefined ||
        (before.fingerprint === fingerprint(entry) && before.previousTerm === previousTerm),
      'log matching',
      () => `node ${node} has a different entry ${index} of term ${term}`,
    )
    holds(
      previousTerm <= term,
      'terms in a log never decrease',
      () => `entry ${index} of node ${node} has a lower term than the entry before it`,
    )
  }

  return {
    settled({ node, changedFrom, log, disk }) {
      forChanged(log, changedFrom, (entry, previousTerm) => check(node, entry, previousTerm))
      forChanged(disk.log, disk.log.takeChangedFrom(), (entry, previousTerm) => record(entry, previousTerm))
    },
    sent({ node }, message, entries) {
      if (message.kind !== MessageKind.APPEND) return
      let previousTerm = message.logTerm
      for (const entry of entries) {
        check(node, entry, previousTerm)
        record(entry, previousTerm)
        previousTerm = entry.term
      }
    },
  }
}

function forChanged(
  log: MemoryLog,
  changedFrom: LogIndex,
  visit: (entry: Entry, previousTerm: Term) => void,
): void {
  for (let index = Math.max(changedFrom, log.compactedIndex + 1); index <= log.lastIndex; index++)
    visit(log.entry(index)!, log.term(index - 1)!)
}
