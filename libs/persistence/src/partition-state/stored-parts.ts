import type { Clock } from '@sluice/foundation'
import { mapParts, type PartDeltas, type PartName, partNamesOf, type PartSnapshots } from '@sluice/partition'
import { sql, type Transaction } from 'kysely'
import type { Tables } from '../connection/tables.js'
import { cursors } from './consumer-cursors.js'
import { fenced } from './fenced-keys.js'
import { sequences } from './producer-sequences.js'
import { sources } from './source-positions.js'
import { dedupKeys } from './stored-dedup-keys.js'
import { heldKeys } from './stored-held-keys.js'
import type { Reading, StoredPart } from './stored-part.js'
import { prioritySpans } from './stored-priority-spans.js'
import { storedTickets } from './stored-tickets.js'
import { transactions } from './stored-transactions.js'
import { forgetProofs } from '../proofs/row-proofs.js'

const PARTS: { readonly [Name in PartName]: StoredPart<Name> } = {
  cursors,
  sequences,
  fenced,
  dedupKeys,
  heldKeys,
  sources,
  transactions,
  storedTickets,
  prioritySpans,
}

export const PART_TABLES = Object.values(PARTS).flatMap(({ tables }) => tables)

/** Returns false for a part that a replica does not load into memory. */
export function isResident(name: PartName): boolean {
  return name !== 'storedTickets'
}

export const RESIDENT_PARTS: readonly PartName[] = partNamesOf(PARTS).filter(isResident)
export const RESIDENT_TABLES = RESIDENT_PARTS.flatMap((name) => PARTS[name].tables)

/** Returns the resident part that a table stores, if any. */
export function partOfTable(table: string): PartName | undefined {
  return RESIDENT_PARTS.find((name) => PARTS[name].tables.some((own) => own === table))
}

export async function writeParts(
  transaction: Transaction<Tables>,
  deltas: readonly (Partial<PartDeltas> & { readonly groupId: number })[],
  clock: Clock,
): Promise<void> {
  const write = <Name extends PartName>(
    name: Name,
    deltaOf: (all: Partial<PartDeltas>) => PartDeltas[Name] | undefined,
  ) => {
    const changes = deltas.flatMap((all) => {
      const delta = deltaOf(all)
      return delta === undefined ? [] : { groupId: all.groupId, delta }
    })
    return changes.length === 0 ? undefined : PARTS[name].write(transaction, changes, clock)
  }
  for (const name of partNamesOf(PARTS)) await write(name, (all) => all[name])
}

/** Returns a lookup of one partition's parts. */
export async function readParts(
  transaction: Transaction<Tables>,
  groupIds: readonly number[],
  reading: Reading,
  isWanted: (name: PartName) => boolean,
): Promise<(groupId: number) => Partial<PartSnapshots>> {
  const found = new Map<PartName, ReadonlyMap<number, unknown>>()
  for (const name of partNamesOf(PARTS).filter(isWanted))
    found.set(name, await PARTS[name].read(transaction, groupIds, reading))
  return (groupId) =>
    mapParts<PartSnapshots>(
      PARTS,
      (name) => found.get(name)?.get(groupId) as PartSnapshots[typeof name] | undefined,
    )
}

export async function deleteParts(
  transaction: Transaction<Tables>,
  groupId: number,
  names: readonly PartName[] = partNamesOf(PARTS),
): Promise<void> {
  const tables = names.flatMap((name) => PARTS[name].tables)
  // The second condition is checked on the row itself, because a damaged index can lead to any row.
  const deletions = tables.map(
    (table) => sql`${sql.id(`of_${table}`)} AS (
      DELETE FROM ${sql.table(table)} WHERE group_id = ${groupId} AND group_id + 0 = ${groupId})`,
  )
  await sql`WITH ${sql.join(deletions)} SELECT`.execute(transaction)
  await forgetProofs(transaction, tables, groupId)
}

/** Returns the deltas that restore a snapshot's parts into empty tables. */
export function toPartDeltas(state: Partial<PartSnapshots>): Partial<PartDeltas> {
  return mapParts<PartDeltas>(PARTS, (name) => {
    const part: PartSnapshots[typeof name] | undefined = state[name]
    return part === undefined ? undefined : PARTS[name].toDelta(part)
  })
}
