import { type PartitionSnapshot, ticketPagesOf } from '@sluice/partition'
import type { Stores } from '@sluice/persistence'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** Adds the stored tickets to a snapshot from memory, and its recent ones, which may not be flushed yet. */
export async function withStoredTickets(
  state: PartitionSnapshot,
  { info, heldKeys }: Pick<PartitionReplica, 'info' | 'heldKeys'>,
  tickets: Pick<Stores['tickets'], 'pages'>,
): Promise<PartitionSnapshot> {
  const recent = ticketPagesOf([
    ...(state.heldKeys?.filter((row) => 'ticketOf' in row) ?? []),
    ...[...heldKeys.tickets.keyless.values()].filter(({ offset }) => offset < state.nextOffset),
  ])
  const storedTickets = [...(await tickets.pages(info.groupId, state.nextOffset)), ...recent]
  return storedTickets.length === 0 ? state : { ...state, storedTickets }
}
