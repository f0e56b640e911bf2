import { ImplicitProducer } from '../publish/implicit-producer.js'
import { emitPublishWarnings } from '../publish/publish-warnings.js'
import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { EXPIRY_HEADER, expiryFields, type StoredExpiry } from './outbox-expiry.js'
import { unpackOptions } from './outbox-options.js'
import { CANCEL_HEADER, DEDUP_HEADER, TOMBSTONE_HEADER } from './outbox-publish-schema.js'
import type { OutboxTable, Round, Row } from './outbox-table.js'

/** How long a request is retried before the relay gives way to others. */
const SEND_MS = 2000
const PERMANENT = new Set(['INVALID_REQUEST', 'MESSAGE_TOO_LARGE', 'PAYLOAD_TOO_LARGE'])
/** The producer has expired, a restored cluster has reused its id, or the topic was deleted. */
const STALE_PRODUCER = ['PRODUCER_NOT_FOUND', 'PRODUCER_TOPIC_MISMATCH', 'TOPIC_NOT_FOUND']

/** The newest request that a partition has stored from a source. The entry for delayed messages has no partition. */
interface StoredPosition {
  readonly partition?: string
  readonly position: number
  readonly token: string
}

/** A row that the cluster can never accept. */
export class RejectedRow extends Error {
  readonly id: string
  declare readonly cause: SluiceError

  constructor([id]: Row, cause: SluiceError) {
    super(cause.message.replace(/^messages\[\d+\][.:] ?/, ''), { cause })
    this.id = id
  }
}

export class OutboxSender {
  /** The number of messages that this relay has published, not counting those that another one had already stored. */
  publishedCount = 0
  readonly #topic: string
  readonly #requests: ClusterRequests
  readonly #producer: ImplicitProducer
  readonly #table: Pick<OutboxTable, 'now'>

  constructor(topic: string, requests: ClusterRequests, table: Pick<OutboxTable, 'now'>) {
    this.#table = table
    this.#topic = topic
    this.#requests = requests
    this.#producer = new ImplicitProducer(requests, topic)
  }

  /**
   * Publishes a round's rows at its position, and returns the names of their partitions.
   * @throws RejectedRow, SluiceError
   */
  async send(round: Round, signal: AbortSignal): Promise<ReadonlySet<string>> {
    const messages = round.messages.map(messageOf)
    let now: number | undefined
    for (const message of messages) {
      unpackOptions(message)
      const headers = (message['headers'] ?? null) as Row[3]
      const expiry = headers?.[EXPIRY_HEADER] as StoredExpiry | undefined
      if (expiry === undefined) continue
      now ??= await this.#table.now()
      Object.assign(
        message,
        { headers: { ...headers, [EXPIRY_HEADER]: undefined } },
        expiryFields(expiry, now),
      )
    }
    try {
      return await this.#produce(round, messages, signal)
    } catch (error) {
      throw explained(error, round.messages)
    }
  }

  /** Returns what the partitions have stored from a round's source. */
  async positionsOf({ source }: Round, signal: AbortSignal): Promise<readonly StoredPosition[]> {
    const path = `topics/${this.#topic}/sources/outbox-${source}`
    try {
      return (await this.#requests.request('GET', path, undefined, limited(signal)))[
        'partitions'
      ] as StoredPosition[]
    } catch (error) {
      if (isCode(error, 'TOPIC_NOT_FOUND')) return []
      throw error
    }
  }

  close(): Promise<void> {
    return this.#producer.deregister({ deadline: 0, signal: AbortSignal.timeout(SEND_MS) })
  }

  async #produce(
    round: Round,
    messages: readonly object[],
    signal: AbortSignal,
  ): Promise<ReadonlySet<string>> {
    const options = limited(signal)
    const knownId = this.#producer.id
    const body = {
      producer_id: knownId ?? (await this.#producer.register(options)),
      topic_name: this.#topic,
      source: { id: `outbox-${round.source}`, position: round.number, token: round.token },
      messages,
    }
    try {
      const response = await this.#requests.post('producer/produce', body, options)
      emitPublishWarnings(response)
      const runs = response['messages'] as readonly { partition?: string; count?: number; duplicate?: true }[]
      for (const { count = 1, duplicate } of runs) if (duplicate !== true) this.publishedCount += count
      return new Set(runs.map(({ partition = '' }) => partition))
    } catch (error) {
      if (!STALE_PRODUCER.some((code) => isCode(error, code))) throw error
      this.#producer.invalidate(body.producer_id)
      if (knownId === undefined || (error as SluiceError).outcome !== 'no') throw error
      // A new producer also creates the topic again.
      return this.#produce(round, messages, signal)
    }
  }
}

function limited(signal: AbortSignal): RequestOptions {
  return { deadline: performance.now() + SEND_MS, signal }
}

function messageOf([, value, key, headers, deliverAt, scheduleId]: Row): Record<string, unknown> {
  if (headers?.[CANCEL_HEADER] === true) return { cancel_schedule_id: scheduleId }
  const dedup = headers?.[DEDUP_HEADER] as object | undefined
  return {
    // PostgreSQL breaks base64 into lines.
    message_base64: value.replaceAll('\n', ''),
    key_base64: key?.replaceAll('\n', ''),
    tombstone: headers?.[TOMBSTONE_HEADER] === null ? true : undefined,
    headers: dedup === undefined ? (headers ?? undefined) : { ...headers, [DEDUP_HEADER]: undefined },
    deliver_at: deliverAt ?? undefined,
    schedule_id: scheduleId ?? undefined,
    ...dedup,
  }
}

/** Converts an error that names a row which the cluster cannot accept. */
function explained(error: unknown, rows: readonly Row[]): unknown {
  if (!(error instanceof SluiceError) || !PERMANENT.has(error.code) || error.outcome !== 'no') return error
  const [, index] = /^messages\[(\d+)\]/.exec(String(error.response['field'])) ?? []
  const row = rows[error.code === 'PAYLOAD_TOO_LARGE' && rows.length === 1 ? 0 : Number(index)]
  return row === undefined ? error : new RejectedRow(row, error)
}
