import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { sqlText } from './sql-literal.js'
import type { SqlSession } from './sql-session.js'
import { hasSqlState } from './sql-state.js'

const SERIALIZATION_FAILURE = '40001'
const ATTEMPTS_MAX = 10

/** A row of `sluice.outbox`, with its value and key in base64. */
export type Row = readonly [
  id: string,
  value: string,
  key: string | null,
  headers: Readonly<Record<string, unknown>> | null,
  deliverAt: number | null,
  scheduleId: string | null,
]

/** Round numbers by partition name. The empty name stands for the topic's delayed messages. */
export type Positions = Record<string, number>

/** What follows a frozen round: smaller rounds, or rounds under a new source id. */
export type Recovery = 'split' | 'restart'

/** Rows that are published together. */
export interface Round {
  readonly source: string
  readonly number: number
  readonly token: string
  readonly messages: readonly Row[]
  readonly sizeBytes: number
  /** True if no relay has received this round before. */
  readonly isNew: boolean
  /** True if the source id was copied from another database. */
  readonly isCopy: boolean
  /** The last round that each partition has confirmed. */
  readonly positions: Readonly<Positions>
  readonly recovery: Recovery | null
  /** The token under which a frozen round may have been sent. */
  readonly sentToken: string | null
}

export interface ClosedRound {
  readonly token: string
  /** Default: all rows. */
  readonly storedIds: readonly string[] | undefined
  readonly positions: Readonly<Positions>
}

export function isName(value: unknown): boolean {
  return typeof value === 'string' && /^[\w.-]{1,200}$/.test(value)
}

export class OutboxTable {
  readonly #session: SqlSession
  readonly #prefix: string
  readonly #isOwn: string
  readonly #relay = uuid(randomUUID())

  constructor(session: SqlSession, outbox: string | undefined, topics: readonly string[] | undefined) {
    this.#session = session
    this.#prefix = outbox === undefined ? '' : `${outbox}/`
    this.#isOwn =
      topics === undefined
        ? `left(topic, strpos(topic, '/')) = ${sqlText(this.#prefix)}`
        : `topic IN (${topics.map((topic) => sqlText(this.#prefix + topic)).join(', ')})`
  }

  /** Returns the age in seconds of the oldest row of each topic that has rows. @throws SluiceError SCHEMA_MISSING */
  async backlog(): Promise<ReadonlyMap<string, number>> {
    // The cast fails if the schema is too old for a relay.
    const json = await this.#session.select(
      `SELECT json_object_agg(topic, oldest_age_seconds) FROM sluice.outbox_backlog WHERE ${this.#isOwn} AND 'sluice.outbox_claim'::regproc IS NOT NULL`,
    )
    const ages = JSON.parse(json ?? '{}') as Record<string, number>
    return new Map(Object.entries(ages).map(([topic, age]) => [topic.slice(this.#prefix.length), age]))
  }

  /** Returns the number of rejected rows, and the topic and reason of one of them. */
  async failed(): Promise<{ readonly count: number; readonly example: string | null }> {
    const json = await this.#session.select(
      `SELECT json_build_object('count', count(*), 'example', min(topic || ': ' || reason)) FROM sluice.outbox_failed WHERE ${this.#isOwn}`,
    )
    return JSON.parse(json!) as { count: number; example: string | null }
  }

  /** Closes a round if it is still open, and returns the next one, unless there is none or another relay holds it. */
  async claim(
    topic: string,
    closed: ClosedRound | undefined,
    { opens, bytesMax }: { readonly opens: boolean; readonly bytesMax: number },
  ): Promise<Round | undefined> {
    const json = await this.#call('outbox_claim', topic, [
      this.#relay,
      uuid(closed?.token),
      String(opens),
      `${sqlText(closed?.storedIds && `{${closed.storedIds.join()}}`)}::bigint[]`,
      `${sqlText(JSON.stringify(closed?.positions ?? {}))}::jsonb`,
      String(bytesMax),
    ])
    return json === undefined ? undefined : (JSON.parse(json) as Round)
  }

  /**
   * Stops relays from sending a round whole, if it is still open.
   * @param isUnsent true if this relay's attempt has certainly stored nothing
   */
  async freeze(topic: string, round: Round, recovery: Recovery, isUnsent: boolean): Promise<void> {
    const isUnused = isUnsent && round.isNew
    await this.#call('outbox_freeze', topic, [
      this.#relay,
      uuid(round.token),
      sqlText(recovery),
      String(isUnused),
    ])
  }

  /** Moves a row to `sluice.outbox_failed`. Returns false if its round is no longer open. */
  async reject(topic: string, { token }: Round, id: string, reason: string): Promise<boolean> {
    return (
      (await this.#call('outbox_reject', topic, [uuid(token), `${BigInt(id)}`, sqlText(reason)])) === 'true'
    )
  }

  /** The database's time, in milliseconds since the epoch. */
  async now(): Promise<number> {
    return Number(await this.#session.select('floor(extract(epoch FROM clock_timestamp()) * 1000)'))
  }

  /** Lets other relays take the open round at once. */
  async release(topic: string): Promise<void> {
    await this.#call('outbox_release', topic, [this.#relay])
  }

  async #call(name: string, topic: string, parameters: readonly string[]): Promise<string | undefined> {
    const call = `sluice.${name}(${[sqlText(this.#prefix + topic), ...parameters].join(', ')})`
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#session.select(call)
      } catch (error) {
        // Relays conflict in a database whose default isolation level is above READ COMMITTED.
        if (attempt === ATTEMPTS_MAX || !hasSqlState(error, SERIALIZATION_FAILURE)) throw error
        await delay(2 ** attempt)
      }
    }
  }
}

function uuid(text: string | undefined): string {
  return `${sqlText(text)}::uuid`
}
