import { randomBytes } from 'node:crypto'
import type { JobOptionFields } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { type Api, retriableAs } from '../harness/api.js'
import { attempt } from './request-outcome.js'
import type { Place, SentMessage, WrongResponse } from './history.js'
import { type Pacer, STEADY } from './pacer.js'

export interface LaneShape {
  readonly messagesPerCall: number
  /** The pause between an acknowledgement and the next request. */
  readonly paceMs: number
  /** If true, `paceMs` is the average time from one request to the next instead. */
  readonly isFixedRate?: boolean
  /** An additional pause after a request that failed and is not retried. */
  readonly failurePauseMs?: number
  /** With a key, all messages go to one partition, unless partitions are added. */
  readonly key: string | undefined
  /** The number of keys to rotate through, each prefixed with `key`. By default, `key` itself is the only key. */
  readonly keyCount?: number
  /** How the cluster deduplicates retries. With `nothing`, a request may fail and is not retried. */
  readonly knownBy: 'message-id' | 'idempotency-key' | 'nothing'
  readonly paddingLength?: number
  readonly acks?: 'quorum'
  readonly optionsOf?: ((number: number) => JobOptionFields) | undefined
}

export interface LaneOptions extends LaneShape {
  readonly api: Pick<Api, 'raw'>
  readonly name: string
  readonly topic: string
  readonly producerId: number
  readonly pacer?: Pacer
  readonly onAcknowledged: (count: number, atMs: number) => void
  readonly onWrongResponse: (response: WrongResponse) => void
}

const RETRY_MS = 50
export const PADDING_LENGTH = 400

/**
 * A producer of numbered messages, with one request in flight. It retries an idempotent request until it is
 * acknowledged.
 */
export class ProducerLane {
  readonly sent: SentMessage[] = []
  readonly #options: LaneOptions

  constructor(options: LaneOptions) {
    this.#options = options
  }

  /**
   * Sends until `stop` aborts, and then finishes the request in flight.
   * @param giveUp abandons the request in flight
   */
  async run(stop: AbortSignal, giveUp: AbortSignal): Promise<void> {
    const { paceMs, isFixedRate = false, pacer = STEADY } = this.#options
    let dueMs = performance.now()
    while (!stop.aborted && !giveUp.aborted) {
      await this.runOnce(giveUp)
      dueMs += paceMs
      const pauseMs = isFixedRate ? dueMs - performance.now() : paceMs
      if (pauseMs > 0) await pacer.pause(pauseMs, stop)
    }
  }

  async runOnce(giveUp: AbortSignal): Promise<void> {
    const { api, failurePauseMs, onAcknowledged, onWrongResponse } = this.#options
    const messages = numberedMessages(this.#options, this.sent.length)
    this.sent.push(...messages)
    const body = this.#body(messages)
    const headers =
      this.#options.knownBy === 'idempotency-key' ? retriableAs(randomBytes(16).toString('hex')) : {}
    while (!giveUp.aborted) {
      const outcome = await attempt(api, '/producer/produce', body, headers)
      const atMs = performance.now()
      if (outcome.kind === 'success') {
        const places = placesOf(outcome.body)
        const isLeaderOnly = outcome.body['durability'] === 'leader'
        for (const [i, message] of messages.entries())
          message.acknowledged = { ...places[i]!, atMs, isLeaderOnly }
        onAcknowledged(messages.length, atMs)
        return
      }
      for (const message of messages)
        if (outcome.kind === 'unknown') message.unknownAttempts++
        else message.rejectedAttempts++
      if (this.#options.knownBy === 'nothing') {
        if (failurePauseMs !== undefined) await delay(failurePauseMs, giveUp).catch(() => undefined)
        return
      }
      if (!outcome.retriable && outcome.response !== undefined) {
        onWrongResponse({
          call: `produce of ${messages[0]!.lane}#${messages[0]!.number}`,
          status: outcome.response.status,
          body: JSON.stringify(outcome.response.body),
          atMs,
        })
        return
      }
      await delay(RETRY_MS, giveUp).catch(() => undefined)
    }
  }

  #body(messages: readonly SentMessage[]): Record<string, unknown> {
    const { producerId, topic, knownBy, acks, optionsOf } = this.#options
    const entries = messages.map(({ value, lane, number, key }) => ({
      message: value,
      ...optionsOf?.(number),
      ...(key === undefined ? {} : { key }),
      ...(knownBy === 'message-id' ? { message_id: `${lane}#${number}` } : {}),
    }))
    const common = { producer_id: producerId, topic_name: topic, acks }
    return entries.length === 1 ? { ...common, ...entries[0] } : { ...common, messages: entries }
  }
}

/** Returns the messages of a lane's next request. @param first the number of the first message */
export function numberedMessages(
  {
    name,
    topic,
    messagesPerCall,
    key,
    keyCount = 1,
    paddingLength = PADDING_LENGTH,
  }: Pick<LaneOptions, 'name' | 'topic' | 'messagesPerCall' | 'key' | 'keyCount' | 'paddingLength'>,
  first: number,
): readonly SentMessage[] {
  const sentMs = performance.now()
  return Array.from({ length: messagesPerCall }, (_, i) => {
    const number = first + i
    return {
      lane: name,
      number,
      topic,
      key: key === undefined || keyCount === 1 ? key : `${key}-${number % keyCount}`,
      value: `${name}#${number}|${'.'.repeat(paddingLength)}`,
      sentMs,
      unknownAttempts: 0,
      rejectedAttempts: 0,
      acknowledged: undefined,
    }
  })
}

type Receipt = Place & { readonly timestamp: number | undefined }

function placesOf(body: Record<string, unknown>): readonly Receipt[] {
  const list = (body['messages'] ?? [body]) as readonly Receipt[]
  return list.map(({ partition, offset, timestamp }) => ({ partition, offset, timestamp }))
}
