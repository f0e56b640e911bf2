import { ImplicitProducer } from '../publish/implicit-producer.js'
import type { ClusterRequests } from '../requests/cluster-requests.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { type SqlSession, sqlText } from './sql-session.js'

export interface OutboxTopicParts {
  readonly session: SqlSession
  readonly requests: ClusterRequests
  /** A UUID that identifies this relay in the leases of rounds. */
  readonly relayId: string
  readonly report: (error: unknown) => void
}

/** The result of `sluice.outbox_next`. */
interface Round {
  readonly source: string
  readonly number: number
  readonly token: string
  readonly messages: readonly (readonly [
    id: string,
    value: string,
    key: string | null,
    headers: object | null,
    deliverAt: number | null,
    scheduleId: string | null,
  ])[]
}

/** How long a round is retried before its lease is renewed, in milliseconds. */
const SEND_MS = 2000
const PERMANENT = new Set(['INVALID_REQUEST', 'MESSAGE_TOO_LARGE', 'PAYLOAD_TOO_LARGE'])

/**
 * Publishes one topic's outbox rows in numbered rounds. The database fixes a round's rows before they are sent, and the
 * round's number is their source position. The topic therefore stores them once, whichever relays send them, and
 * however late.
 */
export class OutboxTopic {
  /** The number of messages that this relay has published, not counting those that another one had already stored. */
  publishedCount = 0
  readonly #topic: string
  readonly #parts: OutboxTopicParts
  readonly #producer: ImplicitProducer
  /** The token of the last round that the cluster has stored. */
  #published: string | undefined

  constructor(topic: string, parts: OutboxTopicParts) {
    this.#topic = topic
    this.#producer = new ImplicitProducer(parts.requests, topic)
    this.#parts = parts
  }

  /**
   * Publishes rounds until no row is left, another relay holds the open round, or `goesOn` returns false.
   * @throws SluiceError; the error of the user's database library
   */
  async drain(goesOn: () => boolean, signal: AbortSignal): Promise<void> {
    for (let opens = true; ; opens = goesOn()) {
      const next = await this.#call(
        'outbox_next',
        uuid(this.#parts.relayId),
        uuid(this.#published),
        String(opens),
      )
      if (next === undefined) return
      const round = JSON.parse(next) as Round
      try {
        await this.#send(round, signal)
        this.#published = round.token
      } catch (error) {
        await this.#recover(round, error)
      }
    }
  }

  close(): Promise<void> {
    return this.#producer.deregister({ deadline: 0, signal: AbortSignal.timeout(SEND_MS) })
  }

  async #send({ source, number, token, messages }: Round, signal: AbortSignal): Promise<void> {
    const { requests } = this.#parts
    const deadline = performance.now() + SEND_MS
    const body = {
      producer_id: this.#producer.id ?? (await this.#producer.register({ deadline, signal })),
      topic_name: this.#topic,
      source: { id: `outbox-${source}`, position: number, token },
      // PostgreSQL breaks base64 into lines.
      messages: messages.map(([, value, key, headers, deliverAt, scheduleId]) => ({
        message_base64: value.replaceAll('\n', ''),
        key_base64: key?.replaceAll('\n', ''),
        headers: headers ?? undefined,
        deliver_at: deliverAt ?? undefined,
        schedule_id: scheduleId ?? undefined,
      })),
    }
    const response = await requests.post('producer/produce', body, { deadline, signal })
    for (const { count = 1, duplicate } of response['messages'] as readonly {
      count?: number
      duplicate?: true
    }[])
      if (duplicate !== true) this.publishedCount += count
  }

  /** Changes the round so that sending it can succeed, or rethrows the error if only a retry can help. */
  async #recover(round: Round, error: unknown): Promise<void> {
    const { report } = this.#parts
    // The next attempt registers a new producer, which creates the topic again if it was deleted.
    if (isCode(error, 'PRODUCER_NOT_FOUND') || isCode(error, 'TOPIC_NOT_FOUND'))
      this.#producer.invalidate(this.#producer.id)
    // The producer of an idle relay expires, which is not a failure.
    if (isCode(error, 'PRODUCER_NOT_FOUND')) return
    if (isCode(error, 'SOURCE_BEHIND')) {
      // If the round is no longer open, another relay has simply gone ahead.
      if ((await this.#call('outbox_restart', uuid(round.token))) !== 'true') return
      const text = `Topic ${this.#topic} is ahead of this outbox, so the database was restored or cloned. The relay continues under a new source id, and may publish some messages again.`
      report(new SluiceError('SOURCE_BEHIND', text, { retriable: false, outcome: 'unknown', cause: error }))
      return
    }
    const id = rejectedRow(round, error)
    if (id === undefined) throw error
    const { code, message } = error as SluiceError
    const reason = message.replace(/^messages\[\d+\][.:] ?/, '')
    if ((await this.#call('outbox_reject', uuid(round.token), `${BigInt(id)}`, sqlText(reason))) !== 'true')
      return
    const text = `Row ${id} for topic ${this.#topic} was moved to sluice.outbox_failed: ${reason}`
    report(new SluiceError(code, text, { retriable: false, outcome: 'no', cause: error }))
  }

  #call(name: string, ...parameters: readonly string[]): Promise<string | undefined> {
    return this.#parts.session.select(`sluice.${name}(${[sqlText(this.#topic), ...parameters].join(', ')})`)
  }
}

function uuid(text: string | undefined): string {
  return `${sqlText(text)}::uuid`
}

/** Returns the id of the row that the cluster can never accept, if the error names one. */
function rejectedRow({ messages }: Round, error: unknown): string | undefined {
  if (!(error instanceof SluiceError) || !PERMANENT.has(error.code) || error.outcome !== 'no')
    return undefined
  if (error.code === 'PAYLOAD_TOO_LARGE' && messages.length === 1) return messages[0]![0]
  const [, index] = /^messages\[(\d+)\]/.exec(String(error.response['field'])) ?? []
  return messages[Number(index)]?.[0]
}
