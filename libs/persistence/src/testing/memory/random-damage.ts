import { invariant, type Random } from '@sluice/foundation'
import { isProven } from '../../proofs/proven-tables.js'
import { injectDamage } from './memory-damage.js'
import { consumersOf } from './memory-parts.js'
import { noteTampering } from './memory-proofs.js'
import { emptyMetadata, type MemoryTables } from './memory-tables.js'
import { Transaction } from './transaction.js'

export type RowDamage = 'lose' | 'alter'

interface Target extends Record<RowDamage, () => void> {
  readonly table: string
}

/** Loses or alters a random row without a read error, by default in a random table. Returns the table's name. */
export function damageRandomRow(
  tables: MemoryTables,
  damage: RowDamage,
  random: Random,
  inTable?: string,
): string {
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!
  const targets = Object.values(targetsOf(new Transaction(tables), random)).flat()
  const table = inTable ?? pick([...new Set(targets.map((target) => target.table))])
  pick(targets.filter((target) => target.table === table))[damage]()
  return table
}

/** The return type makes a new store list its rows here. */
function targetsOf(transaction: Transaction, random: Random): Record<keyof MemoryTables, readonly Target[]> {
  const { tables } = transaction
  const proven = <Row>(
    table: string,
    scope: number,
    row: Row,
    write: (row: Row | undefined) => void,
  ): Target => {
    invariant(isProven(table), `${table} has row proofs`)
    const replace = (after: Row | undefined): void => {
      noteTampering(transaction, { table, scope }, row, after)
      write(after)
    }
    return { table, lose: () => replace(undefined), alter: () => replace(altered(row, random) as Row) }
  }
  const put = <Key, Row>(rows: ReadonlyMap<Key, Row>, key: Key, row: Row | undefined): void => {
    if (row === undefined) transaction.delete(rows, key)
    else transaction.set(rows, key, row)
  }
  const rowsOf = (table: string, scope: number, rows: ReadonlyMap<unknown, unknown>): Target[] =>
    Array.from(rows, ([key, row]) => proven(table, scope, row, (after) => put(rows, key, after)))
  /** Such rows are only ever lost. */
  const entriesOf = (table: string, rows: ReadonlyMap<number, unknown>): Target[] =>
    Array.from(rows.keys(), (key) => {
      const lose = (): void => transaction.delete(rows, key)
      return { table, lose, alter: lose }
    })

  return {
    partitions: [...tables.partitions].flatMap(([id, rows]) => [
      proven('partition_state', id, rows.state, (state) =>
        put(tables.partitions, id, state && { ...rows, state }),
      ),
      ...Object.entries(rows.parts).flatMap(([table, part]) =>
        part === consumersOf(rows) ? [] : rowsOf(table, id, part),
      ),
      ...[...consumersOf(rows)].flatMap(([consumerId, consumer]) => [
        proven('consumer_cursors', id, consumer.cursor, (cursor) =>
          put(consumersOf(rows), consumerId, cursor === undefined ? undefined : { ...consumer, cursor }),
        ),
        ...rowsOf('consumer_leases', id, consumer.leases),
        ...rowsOf('job_outcomes', id, consumer.outcomes),
      ]),
    ]),
    batches: [...tables.batches].flatMap(([groupId, batches]) =>
      (tables.partitions.has(groupId) ? batches : []).map(({ baseOffset: offset }) => ({
        table: 'record_batches',
        lose: () => injectDamage(tables, { kind: 'missing', groupId, offset }),
        alter: () => injectDamage(tables, { kind: 'bytes', groupId, offset }),
      })),
    ),
    outcomes: [...tables.outcomes].flatMap(([id, consumers]) =>
      [...consumers.values()].flatMap((outcomes) => rowsOf('outcome_chunks', id, outcomes)),
    ),
    copiedOutcomes: [...tables.copiedOutcomes].flatMap(([id, staged]) =>
      rowsOf('copied_outcomes', id, staged),
    ),
    schedules: [...tables.schedules].flatMap(([id, rows]) => [
      proven('schedule_indexes', rows.state.id, rows.state, (state) =>
        put(tables.schedules, id, state && { ...rows, state }),
      ),
      ...rows.messages.map((message, at) =>
        proven('scheduled_messages', rows.state.id, message, (after) => {
          transaction.deleteRange(rows.messages, at, at + 1)
          if (after !== undefined) transaction.insertAt(rows.messages, at, after)
          for (const [name, named] of rows.byName) if (named === message) put(rows.byName, name, after)
        }),
      ),
    ]),
    metadata: [
      {
        table: 'metadata_state',
        lose: () => transaction.update(tables.metadata, emptyMetadata()),
        // On PostgreSQL, an altered snapshot fails its checksum.
        alter: () => injectDamage(tables, { kind: 'metadata' }),
      },
    ],
    copied: entriesOf('copied_batches', tables.copied),
    leftovers: entriesOf('leftover_batches', tables.leftovers),
    quarantined: entriesOf('quarantined_batches', tables.quarantined),
    removed: entriesOf('removed_groups', tables.removed),
    droppedInMove: entriesOf('dropped_replicas', tables.droppedInMove),
    // The proof changes, and its row does not.
    proofDifferences: Array.from(tables.partitions, ([id, { state }]) => ({
      ...proven('partition_state', id, state, () => undefined),
      table: 'row_proofs',
    })),
  }
}

/** Returns a copy in which one number, digit or bit differs, so that it usually still decodes. */
function altered(value: unknown, random: Random): unknown {
  if (typeof value === 'number') return value + 1
  if (typeof value === 'string') {
    const digits = [...value.matchAll(/\d\b/g)]
    const at = digits.length === 0 ? 0 : digits[random.below(digits.length)]!.index
    return value.slice(0, at) + String.fromCharCode(value.charCodeAt(at) ^ 1) + value.slice(at + 1)
  }
  if (value instanceof Uint8Array) {
    const bytes = Buffer.from(value)
    bytes[random.below(bytes.length)]! ^= 1
    return bytes
  }
  if (Array.isArray(value)) return value.with(0, altered(value[0], random))
  const fields: [string, unknown][] = Object.entries(value as object)
  const numbers = fields.filter(([, field]) => typeof field === 'number')
  const [name, field] = numbers.length === 0 ? fields[0]! : numbers[random.below(numbers.length)]!
  return { ...(value as object), [name]: altered(field, random) }
}
