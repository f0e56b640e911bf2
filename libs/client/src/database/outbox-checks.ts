import type { EncodedMessage } from '../publish/outgoing-message.js'
import { shown } from '../shown.js'
import { invalidMessage } from '../sluice-error.js'
import { isName } from './outbox-table.js'

/** The fields of a produce request that the outbox stores. */
export interface OutboxFields {
  readonly tombstone?: true
  readonly key?: string
  readonly key_base64?: string
  readonly headers?: Readonly<Record<string, string | null>>
  readonly delay_ms?: number
  readonly deliver_at?: number
  readonly schedule_id?: string
  readonly dedup_key?: string | null
  readonly dedup_until?: string
  readonly dedup_group?: string
  readonly expires_in_ms?: number
  readonly expires_at?: number
}

/** The publish options that the outbox does not store. */
const UNSUPPORTED = ['timestamp', 'partition', 'id', 'acks']
const DEDUP_KEY_LENGTH_MAX = 200
const SCHEDULE_ID_BYTES_MAX = 200
const HEADERS_MAX = 100
const DELAY_MS_MAX = 366 * 86_400_000
const YEAR_10000_MS = Date.UTC(10_000, 0)

/**
 * Makes the checks of the SQL functions, some of which older schemas lack. Only the database knows the size limit, and its own time.
 * @throws SluiceError INVALID_MESSAGE if the outbox cannot store the message
 */
export function checkedFields(message: EncodedMessage, options: object): OutboxFields {
  const unsupported = UNSUPPORTED.find(
    (name) => ((options as Record<string, unknown>)[name] ?? undefined) !== undefined,
  )
  if (unsupported !== undefined) throw invalidMessage(`${unsupported} cannot be combined with transaction`)
  const fields = JSON.parse(`{${message.fields.slice(1)}}`) as OutboxFields
  const { key, headers, schedule_id, dedup_key, dedup_group } = fields
  const headerTexts = Object.entries(headers ?? {}).flat()
  if (
    [message.value, key, schedule_id, dedup_key, ...headerTexts].some(
      (text) => typeof text === 'string' && !text.isWellFormed(),
    )
  )
    throw invalidMessage('the message contains half of a surrogate pair, which is not valid Unicode')
  checkStorable([dedup_key, ...headerTexts])
  if (headers) checkHeaders(headers)
  if (schedule_id !== undefined) checkScheduleId(schedule_id)
  if (typeof dedup_key === 'string' && (dedup_key === '' || dedup_key.length > DEDUP_KEY_LENGTH_MAX))
    throw invalidMessage(
      `dedup_key must have 1 to ${DEDUP_KEY_LENGTH_MAX} characters, not ${dedup_key.length}`,
    )
  if (dedup_group !== undefined) checkName('dedup_group', dedup_group)
  checkTimes(fields)
  return fields
}

/** @throws SluiceError INVALID_MESSAGE */
export function checkName(subject: string, name: string): void {
  if (!isName(name) || name === '.' || name === '..')
    throw invalidMessage(
      `${subject} must be 1 to 200 letters, digits, dots, underscores or hyphens, not ${shown(name)}`,
    )
}

/** @throws SluiceError INVALID_MESSAGE */
export function checkScheduleId(id: unknown): asserts id is string {
  if (typeof id !== 'string' || !id.isWellFormed())
    throw invalidMessage(`scheduleId must be a string of valid Unicode, not ${shown(id)}`)
  checkStorable([id])
  const bytes = Buffer.from(id)
  const hasControls = bytes.some((byte) => byte < 0x20 || byte === 0x7f)
  if (bytes.length > SCHEDULE_ID_BYTES_MAX || hasControls || ['', '.', '..'].includes(id))
    throw invalidMessage(
      `schedule_id must have 1 to ${SCHEDULE_ID_BYTES_MAX} bytes without control characters, and must not be . or ..`,
    )
}

function checkHeaders(headers: NonNullable<OutboxFields['headers']>): void {
  const names = Object.keys(headers).filter((name) => headers[name] !== null)
  if (names.length > HEADERS_MAX) throw invalidMessage(`a message can have at most ${HEADERS_MAX} headers`)
  if (names.some((name) => name.startsWith('sluice.')))
    throw invalidMessage('header names that begin with sluice. are reserved')
}

function checkTimes({ delay_ms = 0, deliver_at = 0, expires_in_ms = 0, expires_at = 0 }: OutboxFields): void {
  if (delay_ms > DELAY_MS_MAX || deliver_at >= YEAR_10000_MS)
    throw invalidMessage('deliver_at must be at most 366 days from now')
  if (expires_in_ms > DELAY_MS_MAX) throw invalidMessage('expires_in must be positive, and at most 366 days')
  if (expires_at >= YEAR_10000_MS) throw invalidMessage('expires_at must be between the years 1980 and 9999')
}

function checkStorable(texts: readonly (string | null | undefined)[]): void {
  if (texts.some((text) => text?.includes('\0') === true))
    throw invalidMessage(
      'PostgreSQL cannot store the character U+0000 in a header, a dedupKey or a scheduleId',
    )
}
