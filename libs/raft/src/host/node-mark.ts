import { BLANK } from '../core/message.js'
import type { NodeId, RaftGroupId } from '../core/types.js'
import type { RoutedMessage } from './codec.js'

/** How far a node is known to have got. Neither `epoch` nor `position` decreases unless the node loses data. */
export interface NodeMark {
  readonly node: NodeId
  /** Derived from the UUID of the node's data directory, or 0 if unknown. */
  readonly directory: number
  readonly epoch: number
  /** Random for each process, because a rollback reuses epochs. 0 if only the epoch is known. */
  readonly run: number
  /** The position up to which the node's log store was durable. */
  readonly position: number
}

/** A process's own mark, which it sends to its peers. */
export interface Stamp extends NodeMark {
  readonly startPosition: number
}

/** No group has this id, so versions before 0.6.0 ignore the message that carries a stamp. */
export const STAMP_GROUP = 0 as RaftGroupId
/** A node skips to the next generation when it learns of a data loss, which makes its earlier marks obsolete. */
const EPOCHS_PER_GENERATION = 4096

export function nextGeneration(epoch: number): number {
  return (generationOf(epoch) + 1) * EPOCHS_PER_GENERATION
}

export function generationOf(epoch: number): number {
  return Math.floor(epoch / EPOCHS_PER_GENERATION)
}

/**
 * Returns true if the stamp's process is neither the mark's process nor a successor that kept its data. If that process
 * is still running, the node has been rolled back. The age of the mark does not matter.
 */
export function contradicts(stamp: Stamp, mark: NodeMark): boolean {
  if (mark.directory !== 0 && mark.directory !== stamp.directory) return false
  if (mark.epoch > stamp.epoch) return true
  if (mark.epoch === stamp.epoch) return mark.run !== 0 && mark.run !== stamp.run
  return generationOf(mark.epoch) === generationOf(stamp.epoch) && mark.position > stamp.startPosition
}

/** Returns the first message of a stamped frame. `seen` is the sender's mark of the receiver. */
export function encodeStamp(stamp: Stamp, seen: NodeMark): RoutedMessage {
  const message = {
    ...BLANK,
    from: stamp.node,
    to: seen.node,
    term: stamp.run,
    index: stamp.position,
    logTerm: stamp.startPosition,
    commit: seen.directory,
    hint: seen.epoch,
    hintTerm: seen.run,
    context: seen.position,
  }
  return { group: STAMP_GROUP, incarnation: stamp.directory, message, entries: [] }
}

/** Returns `undefined` if the frame is not stamped. */
export function decodeStamp(
  messages: readonly RoutedMessage[],
  epoch: number,
): { readonly stamp: Stamp; readonly seen: NodeMark } | undefined {
  const first = messages[0]
  if (first?.group !== STAMP_GROUP) return undefined
  const { from, to, term, index, logTerm, commit, hint, hintTerm, context } = first.message
  return {
    stamp: {
      node: from,
      directory: first.incarnation,
      epoch,
      run: term,
      position: index,
      startPosition: logTerm,
    },
    seen: { node: to, directory: commit, epoch: hint, run: hintTerm, position: context },
  }
}
