import {
  type DedupEntry,
  dedupKeyHash,
  delayedTicket,
  firstSequenceOf,
  scheduledName,
  type ScheduleEntry,
  ticketHash,
  ticketOf,
} from '@sluice/domain'
import { type IndexedMessage, scheduledKeyOf } from '@sluice/partition'

export type MovedKey = Omit<DedupEntry, 'id' | 'at' | 'count'>

/**
 * Returns the entries that give a delayed job another due time: its removal, and its addition with a new sequence,
 * because the index allows only one due time for each. From then on, its id finds it by its name.
 * @param first the index of the first entry in its batch
 */
export function moveOf(
  message: IndexedMessage,
  dueAt: number,
  first: number,
): { readonly entries: readonly [ScheduleEntry, ScheduleEntry]; readonly keys: readonly MovedKey[] } {
  const { details } = message
  const firstTicket = ticketOf(message)
  const firstSequence = firstSequenceOf(message)
  const name = (details.isKeyFreed ? undefined : message.name) ?? scheduledName('moved', firstTicket)
  const entries = [
    { kind: 'remove', key: scheduledKeyOf(message) },
    {
      kind: 'add',
      message: { ...message, dueAt, name, details: { ...details, firstTicket, firstSequence } },
    },
  ] as const
  if (details.dedupKey === undefined || details.isKeyFreed) return { entries, keys: [] }
  const keyHash = dedupKeyHash(details.dedupKey)
  // The receipt of a duplicate has the position that the key had at the time.
  const tickets = [ticketHash(keyHash, delayedTicket(message.sequence, message.dueAt, details.ticketBase))]
  return { entries, keys: [{ first: first + 1, keyHash, hold: { dueAt, isMoved: true }, tickets }] }
}
