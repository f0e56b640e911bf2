import { BrokerError } from '@sluice/domain'
import { asBuffer } from '@sluice/foundation'
import {
  isTicketPage,
  mapParts,
  PACKED_DEDUP_KEY_BYTES,
  type PartitionSnapshot,
  type PartName,
  partNamesOf,
  type PartSnapshots,
  type SequenceRow,
} from '@sluice/partition'
import type { SnapshotMeta } from '@sluice/raft'
import { parseTransactions, transactionFields } from './snapshot-transactions.js'

type Fields = Readonly<Record<string, unknown>>
type EncodedSequence = Omit<SequenceRow, 'producerId'> & { readonly producerId: string }

interface PartCodec<Part> {
  /** Returns the part's top-level fields in the JSON. */
  encode(part: Part): object
  /** Returns `undefined` if the fields are absent, as in a backup of an earlier release. */
  decode(fields: Fields, nextOffset: number): Part | undefined
}

/** The fields are written in this order. */
const CODECS: { readonly [Name in PartName]: PartCodec<PartSnapshots[Name]> } = {
  cursors: listOf('cursors', 'cursor', ({ consumerId, cursor }) => [consumerId, cursor].every(isNatural)),
  sequences: {
    encode: (rows) => ({ sequences: rows.map((row) => ({ ...row, producerId: String(row.producerId) })) }),
    decode: ({ sequences }) =>
      (sequences as EncodedSequence[]).map((row) => ({ ...row, producerId: BigInt(row.producerId) })),
  },
  fenced: listOf('fenced', 'idempotency key', ({ id, end }) => isHash(id) && isNatural(end)),
  sources: listOf(
    'sources',
    'source position',
    ({ id, position, token, baseOffset }) =>
      typeof id === 'string' && typeof token === 'string' && [position, baseOffset].every(isNatural),
  ),
  heldKeys: listOf(
    'heldKeys',
    'dedup key',
    ({ hash, offset, at, appendedAt }) => isHash(hash) && [offset, at, appendedAt].every(isNatural),
  ),
  dedupKeys: {
    encode: (packed) => ({ dedupKeys: asBuffer(packed).toString('base64') }),
    decode({ dedupKeys }) {
      if (dedupKeys === undefined) return undefined
      const packed = typeof dedupKeys === 'string' ? Buffer.from(dedupKeys, 'base64') : undefined
      if (packed === undefined || packed.length % PACKED_DEDUP_KEY_BYTES !== 0)
        throw corrupt('has malformed dedup keys')
      return packed
    },
  },
  transactions: {
    encode: transactionFields,
    decode({ transactions, abortedRanges, droppedAbortsEnd, removedAbortsEnd }, nextOffset) {
      const fields = { transactions, abortedRanges, droppedAbortsEnd, removedAbortsEnd }
      if (Object.values(fields).every((field) => field === undefined)) return undefined
      const parsed = parseTransactions(fields, nextOffset)
      if (parsed === undefined) throw corrupt('has malformed transactions')
      return parsed
    },
  },
  storedTickets: listOf<string>('storedTickets', 'page of tickets', isTicketPage),
  prioritySpans: listOf(
    'prioritySpans',
    'priority span',
    ({ from, to }) => [from, to].every(isNatural) && from < to,
  ),
}

/** Returns the JSON object of a state. */
export function fieldsOf(state: PartitionSnapshot): object {
  const { appliedIndex, appliedTerm, nextOffset, logStart, appendedAt, isClosed } = state
  const fields = { appliedIndex, appliedTerm, nextOffset, logStart, appendedAt, isClosed }
  for (const name of partNamesOf(CODECS)) Object.assign(fields, encodePart(name, state[name]))
  return fields
}

/** @throws BrokerError CORRUPT_BATCH */
export function toState(parsed: unknown, meta: SnapshotMeta | undefined): PartitionSnapshot {
  const { appliedIndex, appliedTerm, nextOffset, logStart, appendedAt, isClosed, cursors, sequences } =
    parsed as PartitionSnapshot
  const offsets = { appliedIndex, appliedTerm, nextOffset, logStart }
  if (!Object.values(offsets).every(isNatural) || !Array.isArray(cursors) || !Array.isArray(sequences))
    throw corrupt('has a malformed state')
  if (meta !== undefined && (appliedIndex !== meta.index || appliedTerm !== meta.term))
    throw corrupt(
      `has index ${appliedIndex} and term ${appliedTerm}, but index ${meta.index} and term ${meta.term} were announced`,
    )
  if (appendedAt !== undefined && !isNatural(appendedAt)) throw corrupt('has a malformed append time')
  return {
    ...offsets,
    ...(appendedAt !== undefined && { appendedAt }),
    ...(isClosed !== undefined && { isClosed }),
    cursors: [],
    sequences: [],
    ...mapParts<PartSnapshots>(CODECS, (name) => CODECS[name].decode(parsed as Fields, nextOffset)),
  }
}

export function corrupt(what: string): BrokerError {
  return new BrokerError('CORRUPT_BATCH', `the partition snapshot ${what}`, { component: 'broker' })
}

function encodePart<Name extends PartName>(name: Name, part: PartSnapshots[Name] | undefined): object {
  return part === undefined ? {} : CODECS[name].encode(part)
}

/** The codec of rows that are plain JSON. */
function listOf<Row>(
  field: string,
  rowName: string,
  isValid: (row: Row) => boolean,
): PartCodec<readonly Row[]> {
  return {
    encode: (rows) => ({ [field]: rows }),
    decode({ [field]: rows }) {
      if (rows !== undefined && !(Array.isArray(rows) && (rows as Row[]).every(isValid)))
        throw corrupt(`has a malformed ${rowName}`)
      return rows as Row[] | undefined
    },
  }
}

function isHash(value: unknown): boolean {
  return typeof value === 'string' && /^[0-9a-f]{32}$/.test(value)
}

function isNatural(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
