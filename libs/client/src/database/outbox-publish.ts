import type { EncodedMessage } from '../publish/outgoing-message.js'
import { invalidMessage } from '../sluice-error.js'
import { notInTransaction, sqlBytes, SqlSession, sqlText } from './sql-session.js'

/** The fields of a produce request that the outbox stores. */
interface OutboxFields {
  readonly key?: string
  readonly key_base64?: string
  readonly headers?: Readonly<Record<string, string | null>>
  readonly delay_ms?: number
  readonly deliver_at?: number | string
  readonly schedule_id?: string
}

/** The publish options that the outbox does not store. */
const UNSUPPORTED = ['timestamp', 'partition', 'id', 'dedupKey', 'acks']

/**
 * Inserts a message into the outbox, within the user's transaction.
 * @throws TypeError; SluiceError INVALID_MESSAGE, NOT_IN_TRANSACTION, SCHEMA_MISSING; the error of the user's library
 */
export async function publishToOutbox(
  topic: string,
  message: EncodedMessage,
  options: { readonly transaction: unknown },
): Promise<void> {
  const session = SqlSession.ofTransaction(options.transaction)
  const unsupported = UNSUPPORTED.find(
    (name) => ((options as Record<string, unknown>)[name] ?? undefined) !== undefined,
  )
  if (unsupported !== undefined) throw invalidMessage(`${unsupported} cannot be combined with transaction`)
  const fields = JSON.parse(`{${message.fields.slice(1)}}`) as OutboxFields
  const { key, key_base64, headers, schedule_id } = fields
  const headerTexts = Object.entries(headers ?? {}).flat()
  if (
    [message.value, key, schedule_id, ...headerTexts].some(
      (text) => typeof text === 'string' && !text.isWellFormed(),
    )
  )
    throw invalidMessage('the message contains half of a surrogate pair, which is not valid Unicode')
  if ([topic, schedule_id, ...headerTexts].some((text) => text?.includes('\0') === true))
    throw invalidMessage('PostgreSQL cannot store the character U+0000 in a topic, a header or a scheduleId')
  const call = [
    sqlText(topic),
    sqlBytes(message.value),
    sqlBytes(key_base64 === undefined ? key : Buffer.from(key_base64, 'base64')),
    `${sqlText(headers && JSON.stringify(headers))}::jsonb`,
    dueTime(fields),
    sqlText(schedule_id),
  ]
  // The two times are equal only in the first statement of a transaction, which is BEGIN in an explicit one.
  const id = await session.select(
    `CASE WHEN statement_timestamp() <> now() THEN sluice.publish_bytes(${call.join(', ')}) END`,
  )
  if (id === undefined) throw notInTransaction('this connection has none: send BEGIN first')
}

function dueTime({ delay_ms, deliver_at }: OutboxFields): string {
  if (delay_ms !== undefined) return `clock_timestamp() + ${Math.max(delay_ms, 0)} * interval '1 millisecond'`
  return deliver_at === undefined ? 'NULL' : `to_timestamp(${new Date(deliver_at).getTime()} / 1000.0)`
}
