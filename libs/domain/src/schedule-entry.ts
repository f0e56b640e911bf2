import { corrupt } from './byte-reader.js'
import type { RecordData } from './record-batch.js'
import type { ScheduledDetails, ScheduledMessage } from './scheduled-message.js'

/*
 * Each record of a schedule log is one entry. Its header `sluice.schedule` holds one of these JSON objects:
 *
 *   { dueAt, name?, sequence?, details?, ticketBase? }   add the message whose key and value the record has
 *   { cancel: name }                                     remove the message with this name
 *   { remove: [dueAt, sequence] }                        remove the message with this key
 *   { round: { position, token, at, … } }                publish these messages; the previous round is complete
 */
const ENTRY_HEADER = 'sluice.schedule'

/** What a ticket base adds to a record. It is logged outside `details`, so that this size is constant. */
export const TICKET_BASE_BYTES = ',"ticketBase":'.length + 15

/** Identifies a scheduled message, and orders it: by due time, and then by the offset at which it was first logged. */
export type ScheduledKey = readonly [dueAt: number, sequence: number]

/** The scheduled messages that are appended to their topic together. */
export interface PublishRound {
  /** The source position of the round's batches. It is higher than that of the previous round. */
  readonly position: number
  readonly token: string
  /** The time at which the round began, in milliseconds since the epoch. */
  readonly at: number
  readonly keys: readonly ScheduledKey[]
  /** The names of the ticks, the moved messages and those with a dedup key, by sequence, because the index no longer has them. */
  readonly names?: Readonly<Record<number, string>> | undefined
  /** Published jobs carry their sequences. Later rounds inherit this, even if their leader has not learned of level 8 yet. */
  readonly hasSequences?: true
  /** Published jobs carry their receipt ids. These can end with a schedule id, so `names` has every name. */
  readonly hasReceipts?: true | undefined
}

export type ScheduleEntry =
  | {
      readonly kind: 'add'
      readonly message: ScheduledMessage
      /** Set if the message was copied from an older offset, so that it keeps its key. */
      readonly sequence?: number | undefined
    }
  | { readonly kind: 'cancel'; readonly name: string }
  | { readonly kind: 'remove'; readonly key: ScheduledKey }
  | { readonly kind: 'round'; readonly round: PublishRound }

interface EntryJson {
  readonly dueAt?: number
  readonly name?: string | undefined
  readonly sequence?: number | undefined
  readonly details?: ScheduledDetails
  readonly ticketBase?: number | undefined
  readonly cancel?: string
  readonly remove?: ScheduledKey
  readonly round?: PublishRound
}

/** Encodes an entry of a schedule log. @param timestamp the current time, in milliseconds since the epoch */
export function scheduleRecord(entry: ScheduleEntry, timestamp: number): RecordData {
  const message = entry.kind === 'add' ? entry.message : undefined
  const headers = [{ key: ENTRY_HEADER, value: Buffer.from(JSON.stringify(jsonOf(entry))) }]
  return { timestamp, key: message?.key ?? null, value: message?.value ?? null, headers }
}

function jsonOf(entry: ScheduleEntry): EntryJson {
  if (entry.kind === 'cancel') return { cancel: entry.name }
  if (entry.kind === 'remove') return { remove: entry.key }
  if (entry.kind === 'round') return { round: entry.round }
  const { dueAt, name } = entry.message
  const { ticketBase, ...details } = entry.message.details
  const hasDetails = Object.values(details).some((value) => value !== undefined)
  return { dueAt, name, sequence: entry.sequence, ...(hasDetails ? { details } : {}), ticketBase }
}

/** @throws BrokerError CORRUPT_BATCH */
export function scheduleEntryOf({ key, value, headers }: RecordData): ScheduleEntry {
  const header = headers.find((one) => one.key === ENTRY_HEADER)?.value ?? undefined
  const json = header === undefined ? {} : (JSON.parse(Buffer.from(header).toString()) as EntryJson)
  if (json.cancel !== undefined) return { kind: 'cancel', name: json.cancel }
  if (json.remove !== undefined) return { kind: 'remove', key: json.remove }
  if (json.round !== undefined) return { kind: 'round', round: json.round }
  const { dueAt, name, sequence, ticketBase } = json
  const details = ticketBase === undefined ? (json.details ?? {}) : { ...json.details, ticketBase }
  if (dueAt === undefined || value === null) throw corrupt('a record of a schedule log is malformed')
  return { kind: 'add', message: { dueAt, name, key, value, details }, sequence }
}
