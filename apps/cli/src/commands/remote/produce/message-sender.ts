import { type Sluice, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import type { MessageFields } from './message-fields.js'

/** Where a message is stored. */
export interface Place {
  readonly partition: string
  readonly offset: number
  readonly duplicate?: true
}

export interface NumberedMessage {
  /** Of its line, for errors. */
  readonly line: number
  readonly fields: MessageFields
}

/** Where a batch goes, and by whom: a message that comes again must come to the same place. */
export interface Target {
  readonly producerId: number
  /** For messages without a key. */
  readonly partition: number
}

export interface MessageSenderParts {
  readonly sluice: Pick<Sluice, 'request' | 'createProducer'>
  readonly topic: string
  /** Of an earlier run whose messages are sent once more. */
  readonly producerId?: number | undefined
  /** Stops the repetition of calls, not a call. */
  readonly signal: AbortSignal
  /** Told why a call is made again. */
  readonly onRetry: (reason: string) => void
}

/** How long a batch is sent again while the cluster may have taken it, or cannot take it. The cluster knows it for ten minutes. */
const TRY_MS = 120_000
const PAUSE_MS = 500
/** Partitions come and go; a batch for one that was closed is refused. */
const PARTITIONS_MS = 5000

/**
 * Sends messages under their numbers, so that the cluster stores one that comes again only once. Unlike `publish` of the
 * client library it sends nothing behind a message that was refused, which leaves one place to go on from.
 */
export class MessageSender {
  readonly #parts: MessageSenderParts
  #producerId: number | undefined
  #partitions: readonly number[] = []
  #partitionsUntil = Number.NEGATIVE_INFINITY
  #batchCount = 0

  constructor(parts: MessageSenderParts) {
    this.#parts = parts
    this.#producerId = parts.producerId
  }

  /**
   * Partitions take turns, a batch each. Left to itself the cluster would look for every message in all partitions that were
   * added lately, which takes it several times as long.
   */
  async target(): Promise<Target> {
    const { sluice, topic } = this.#parts
    // Makes the topic when there is none.
    this.#producerId ??= await sluice.createProducer(topic)
    if (performance.now() > this.#partitionsUntil) {
      const { partitions, closing } = await sluice.request('GET', `/topics/${encodeURIComponent(topic)}`)
      const closed = new Set(closing as readonly string[])
      this.#partitions = (partitions as readonly string[]).filter((name) => !closed.has(name)).map(numberOf)
      this.#partitionsUntil = performance.now() + PARTITIONS_MS
    }
    // Many short runs begin at different partitions.
    const turn = this.#producerId + this.#batchCount++
    return { producerId: this.#producerId, partition: this.#partitions[turn % this.#partitions.length]! }
  }

  /**
   * @param firstNumber of the first message, counted over all runs
   * @returns where each message is
   * @throws SluiceError; its `outcome` is `no` when nothing of the batch is stored
   */
  async send(
    messages: readonly NumberedMessage[],
    firstNumber: number,
    { producerId, partition }: Target,
  ): Promise<readonly Place[]> {
    const { sluice, topic, signal, onRetry } = this.#parts
    const body = {
      producer_id: producerId,
      topic_name: topic,
      messages: messages.map(({ fields }, i) => ({
        ...fields,
        ...((fields.key ?? fields.key_base64 ?? fields.dedup_key) === undefined ? { partition } : {}),
        message_id: String(firstNumber + i),
      })),
    }
    const giveUpAt = performance.now() + TRY_MS
    let isInDoubt = false
    for (;;) {
      try {
        const answer = await sluice.request('POST', '/producer/produce', body)
        return answer['messages'] as readonly Place[]
      } catch (error) {
        if (!(error instanceof SluiceError)) throw error
        isInDoubt ||= error.outcome === 'unknown'
        if (!error.retriable || signal.aborted || performance.now() > giveUpAt)
          throw failureOf(error, messages, isInDoubt)
        onRetry(error.message)
        await delay(PAUSE_MS, signal).catch(() => undefined)
      }
    }
  }

  /** Leaves nothing behind on the cluster. */
  async close(): Promise<void> {
    if (this.#producerId === undefined) return
    const body = { producer_id: this.#producerId, topic_name: this.#parts.topic }
    // A producer that stays is only a row more in the table of dead ones.
    await this.#parts.sluice.request('POST', '/producer/deregister', body).catch(() => undefined)
  }
}

/** Of a partition such as `orders.2`. */
function numberOf(partition: string): number {
  return Number(partition.slice(partition.lastIndexOf('.') + 1))
}

/** Names the line in place of its place in the call. */
function failureOf(
  error: SluiceError,
  messages: readonly NumberedMessage[],
  isInDoubt: boolean,
): SluiceError {
  const { code, retriable, answer } = error
  const outcome = isInDoubt ? 'unknown' : error.outcome
  const [, index] = /^messages\[([0-9]+)\]/.exec(String(answer['field'])) ?? []
  const line = index === undefined ? undefined : messages[Number(index)]?.line
  const reason = error.message.replace(/^messages\[[0-9]+\]\.?(message )?/, '$1')
  const message = line === undefined ? error.message : `line ${line}: ${reason}`
  return new SluiceError(code, message, { retriable, outcome, answer, cause: error })
}
