import { randomUUID } from 'node:crypto'
import type { EncodedMessage, OutboxReceipt, OutgoingMessage } from '../publish/outgoing-message.js'
import { checkOutgoing, type Messages } from '../publish/publish-all.js'
import { checkedFields, checkName, checkScheduleId, type OutboxFields } from './outbox-checks.js'
import { optionHeaders } from './outbox-options.js'
import { TICKET_HEADER_PREFIX, TOMBSTONE_HEADER } from './outbox-publish-schema.js'
import { deletionOf, recordingOf } from './outbox-undo.js'
import { sqlBytes, sqlText } from './sql-literal.js'
import { type JoinedSession, SqlSession } from './sql-session.js'

/** The number of messages, and the length of their SQL, at which `publishAll` sends a statement. */
const STATEMENT_MAX = { count: 500, length: 1024 * 1024 }

interface Insert {
  readonly call: string
  /** The reserved headers that are added to the row after its insert. */
  readonly marks: object | undefined
  readonly receipt?: OutboxReceipt
}

/**
 * Inserts one topic's rows into an outbox, within the user's transaction. Its methods throw a SluiceError
 * (INVALID_MESSAGE, NOT_IN_TRANSACTION, SCHEMA_MISSING), or an error of the database or its driver. The
 * transaction survives them without any row of the call, or else its commit fails.
 */
export class OutboxWriter {
  readonly #session: JoinedSession
  readonly #outbox: string | undefined
  readonly #topic: string

  /** @throws TypeError, SluiceError */
  constructor(transaction: unknown, outbox: string | undefined, topic: string) {
    this.#session = SqlSession.ofTransaction(transaction)
    checkName('the topic', topic)
    this.#outbox = outbox
    this.#topic = topic
  }

  async publish(message: EncodedMessage, options: object): Promise<OutboxReceipt> {
    const insert = this.#insertOf(message, options, randomUUID())
    await this.#insert([insert])
    return insert.receipt!
  }

  async publishAll(
    messages: Messages,
    encode: (message: OutgoingMessage) => EncodedMessage,
    jobIds?: string[],
  ): Promise<number> {
    const inserts: Insert[] = []
    let [count, length] = [0, 0]
    // A call with a single statement needs no id, because that statement is atomic.
    let callId: string | undefined
    try {
      for await (const message of messages) {
        const encoded = encode(checkOutgoing(message))
        const insert = this.#insertOf(encoded, message, jobIds && randomUUID())
        jobIds?.push(insert.receipt!.id)
        count++
        length += insert.call.length
        if (inserts.push(insert) < STATEMENT_MAX.count && length < STATEMENT_MAX.length) continue
        await this.#insert(inserts.splice(0), (callId ??= randomUUID()))
        length = 0
      }
      // Even an empty call checks the transaction.
      if (inserts.length > 0 || count === 0) await this.#insert(inserts, callId)
    } catch (error) {
      if (callId !== undefined) await this.#session.undo(deletionOf(callId, this.#storedTopic))
      throw error
    }
    return count
  }

  cancel(scheduleId: unknown): Promise<void> {
    checkScheduleId(scheduleId)
    return this.#select([`sluice.cancel(${[this.#topic, scheduleId, this.#outbox].map(sqlText).join(', ')})`])
  }

  #insertOf(message: EncodedMessage, options: object, ticket?: string): Insert {
    const fields = checkedFields(message, options)
    const insert = this.#publishCall(message, fields, ticket)
    const { expires_in_ms, expires_at } = fields
    if ((expires_in_ms ?? expires_at) === undefined) return insert
    const expiry = `${expires_in_ms ?? 'NULL'} * interval '1 millisecond', to_timestamp(${expires_at ?? 'NULL'} / 1000.0)`
    return {
      ...insert,
      call: `sluice.expire(${sqlText(this.#topic)}, ${insert.call}, ${expiry}, ${sqlText(this.#outbox)})`,
    }
  }

  #publishCall(message: EncodedMessage, fields: OutboxFields, ticket: string | undefined): Insert {
    const { key, key_base64, headers, schedule_id, tombstone, dedup_key, dedup_until, dedup_group } = fields
    const required = [sqlText(this.#topic), sqlBytes(message.value)]
    const isKeyless = ticket !== undefined && typeof dedup_key !== 'string'
    const stored = isKeyless ? { ...headers, [TICKET_HEADER_PREFIX + ticket]: null } : headers
    const optional = [
      sqlBytes(key_base64 === undefined ? key : Buffer.from(key_base64, 'base64')),
      `${sqlText(stored && JSON.stringify(stored))}::jsonb`,
      dueTime(fields),
    ]
    const options = optionHeaders(fields)
    const marks = tombstone === true ? { ...options, [TOMBSTONE_HEADER]: null } : options
    if (typeof dedup_key === 'string') {
      const all = [
        ...required,
        sqlText(dedup_key),
        ...optional,
        ...[dedup_until, dedup_group, this.#outbox].map(sqlText),
        `${sqlText(ticket)}::uuid`,
      ]
      const insert = { call: `sluice.publish_unique_bytes(${all.join(', ')})`, marks }
      if (ticket === undefined) return insert
      const receipt = { topic: this.#topic, id: `ticket:${ticket}:${dedup_key}` }
      return { ...insert, receipt: dedup_group === undefined ? receipt : { ...receipt, group: dedup_group } }
    }
    const parameters = [sqlText(this.#outbox), ...required, ...optional, sqlText(schedule_id)]
    const call = `sluice.outbox_add('message', ${parameters.join(', ')})`
    if (ticket === undefined) return { call, marks }
    return { call, marks, receipt: { topic: this.#topic, id: `ticket:${ticket}:${schedule_id ?? ''}` } }
  }

  /**
   * Inserts the rows with one statement, and awaits nothing before it, so that a later call cannot overtake this one.
   * @param callId records the rows under this id, so that they can be deleted
   */
  async #insert(inserts: readonly Insert[], callId?: string): Promise<void> {
    if (inserts.every(({ marks }) => marks === undefined))
      return this.#select(
        inserts.map(({ call }) => call),
        callId,
      )
    const topic = this.#storedTopic
    const mark = (marks: object): string =>
      `UPDATE sluice.outbox SET headers = coalesce(headers, '{}') || ${sqlText(JSON.stringify(marks))}::jsonb WHERE topic = ${topic} AND id = added;`
    const steps = inserts.map(
      ({ call, marks }) => `added := ${call}; ids := ids || added; ${marks === undefined ? '' : mark(marks)}`,
    )
    if (callId !== undefined) steps.push(`PERFORM ${recordingOf(callId, 'ids')};`)
    return this.#session.execute(`DO $$ DECLARE added bigint; ids bigint[]; BEGIN ${steps.join(' ')} END $$`)
  }

  #select(calls: readonly string[], callId?: string): Promise<void> {
    const select = `SELECT ARRAY[${calls.join(', ')}]::bigint[]`
    return this.#session.execute(
      callId === undefined
        ? select
        : `SELECT ${recordingOf(callId, 'ids')} IS NULL FROM (${select} AS ids OFFSET 0) AS added`,
    )
  }

  /** The rows' value of the column `topic`, as SQL. */
  get #storedTopic(): string {
    return sqlText(this.#outbox === undefined ? this.#topic : `${this.#outbox}/${this.#topic}`)
  }
}

function dueTime({ delay_ms, deliver_at }: OutboxFields): string {
  if (delay_ms !== undefined) return `clock_timestamp() + ${Math.max(delay_ms, 0)} * interval '1 millisecond'`
  return deliver_at === undefined ? 'NULL' : `to_timestamp(${deliver_at} / 1000.0)`
}
