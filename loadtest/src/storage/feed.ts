import type { ClusterClient } from '@sluice/broker-client'
import { BrokerError, encodeRecordBatch, type GroupId } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'

export interface FeedOptions {
  readonly groupIds: readonly GroupId[]
  readonly batchMessages: number
  readonly messageBytes: number
  /** The total rate over all partitions, in msg/s. */
  readonly rate: number
  /** The total number of messages to send. If absent, the feed runs until it is stopped. */
  readonly messages?: number
  /** Retries a batch that was rejected with OVERLOADED. A batch with an unknown outcome may then be stored twice. */
  readonly waitsForRoom?: boolean
}

/** The maximum number of batches in flight per partition. */
const IN_FLIGHT_MAX = 4
const TURN_MS = 10
/** The backoff after OVERLOADED. */
const PAUSE_MS = 200

/**
 * Publishes batches directly to the brokers over RPC, at a steady rate or as fast as they accept them if that is
 * slower. All batches have the same content, so that encoding costs nothing.
 */
export class Feed {
  readonly #client: ClusterClient
  readonly #options: FeedOptions
  readonly #batch: Uint8Array
  readonly #inFlight = new Map<GroupId, number>()
  #started = 0
  #isStopped = false
  #pausedUntil = 0
  acknowledged = 0
  failed = 0
  firstFailure: string | undefined

  constructor(client: ClusterClient, options: FeedOptions) {
    this.#client = client
    this.#options = options
    const value = Buffer.alloc(options.messageBytes, 'sluice ')
    const timestamp = Date.now()
    this.#batch = encodeRecordBatch({
      records: Array.from({ length: options.batchMessages }, () => ({
        timestamp,
        key: null,
        value,
        headers: [],
      })),
    })
  }

  async run(): Promise<void> {
    const { messages = Number.POSITIVE_INFINITY, batchMessages } = this.#options
    const began = performance.now()
    do {
      await this.#sendAll(began, messages)
      while ([...this.#inFlight.values()].some((count) => count > 0))
        await new Promise((resolve) => setTimeout(resolve, TURN_MS))
    } while (this.#started + batchMessages <= messages && !this.#isStopped)
  }

  /** Stops sending. `run` resolves when the batches in flight have completed. */
  stop(): void {
    this.#isStopped = true
  }

  async #sendAll(began: number, messages: number): Promise<void> {
    const { rate, batchMessages, groupIds } = this.#options
    let turn = 0
    while (this.#started < messages && !this.#isStopped) {
      await new Promise((resolve) => setTimeout(resolve, Math.max(this.#pausedUntil - performance.now(), 0)))
      const due = Math.min(messages, ((performance.now() - began) / 1000) * rate)
      let skipped = 0
      while (this.#started + batchMessages <= due && skipped < groupIds.length) {
        const groupId = groupIds[turn++ % groupIds.length]!
        if ((this.#inFlight.get(groupId) ?? 0) >= IN_FLIGHT_MAX) {
          skipped++
          continue
        }
        skipped = 0
        this.#send(groupId)
      }
      if (messages - this.#started < batchMessages) break
      await new Promise((resolve) => setTimeout(resolve, TURN_MS))
    }
  }

  #send(groupId: GroupId): void {
    const { batchMessages } = this.#options
    this.#started += batchMessages
    this.#inFlight.set(groupId, (this.#inFlight.get(groupId) ?? 0) + 1)
    this.#client.partitions
      .produce(groupId, this.#batch, { timeoutMs: 30_000 })
      .then(
        () => {
          this.acknowledged += batchMessages
        },
        (error: unknown) => {
          if (this.#options.waitsForRoom === true && isOverloaded(error)) {
            this.#started -= batchMessages
            this.#pausedUntil = performance.now() + PAUSE_MS
            return
          }
          this.failed += batchMessages
          this.firstFailure ??= messageOf(error)
        },
      )
      .finally(() => this.#inFlight.set(groupId, this.#inFlight.get(groupId)! - 1))
  }
}

function isOverloaded(error: unknown): boolean {
  return error instanceof BrokerError && error.code === 'OVERLOADED'
}
