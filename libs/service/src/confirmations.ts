import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { CONFIRMATIONS_PER_BATCH, PENDING_TIMEOUT_MS } from '@sluice/contracts'
import { delay, systemClock, TurnoverList } from '@sluice/foundation'
import type { Logger } from 'pino'

/**
 * Confirms or renews the deliveries of a batch of receipts, and never rejects.
 * @returns the indexes of the receipts that must be retried
 */
export type SendConfirmations<Receipt> = (batch: {
  readonly isSent: boolean
  readonly receipts: readonly Receipt[]
}) => Promise<readonly number[]>

/** How long a confirmation waits for others. If the process crashes meanwhile, the messages are redelivered. */
const BATCH_MS = 200
const RETRY_MS = 100
const RENEWAL_MS = PENDING_TIMEOUT_MS / 5
const UNCONFIRMED_MAX = 100_000
/** A partition that is unavailable for this long is lost permanently, or needs an operator. */
const GIVE_UP_MS = 10 * 60_000
/** How long a shutdown retries. */
const CLOSE_MS = 3000

/**
 * Tells the partitions which `ack: auto` responses this process has sent, and which it is still sending. They requeue
 * every other pending delivery (ADR 91).
 */
export class Confirmations<Receipt> {
  readonly #send: SendConfirmations<Receipt>
  readonly #logger: Logger
  readonly #held = new TurnoverList<() => Receipt | undefined>()
  readonly #running = new Set<Promise<unknown>>()
  #batch: Receipt[] = []
  #unconfirmedCount = 0
  #batchTimer: NodeJS.Timeout | undefined
  #renewalTimer: NodeJS.Timeout | undefined
  /** On the monotonic clock. */
  #closesAt = Infinity

  constructor(send: SendConfirmations<Receipt>, logger: Logger) {
    this.#send = send
    this.#logger = logger
  }

  sent(receipt: Receipt): void {
    if (this.#batch.push(receipt) === CONFIRMATIONS_PER_BATCH) this.#flush()
    else this.#batchTimer ??= systemClock.setTimeout(() => this.#flush(), BATCH_MS)
  }

  /** Keeps a delivery pending until the result is called. `receiptOf` returns `undefined` while there is none. */
  hold(receiptOf: () => Receipt | undefined): () => void {
    this.#renewLater()
    return this.#held.add(receiptOf)
  }

  /**
   * Keeps a delivery pending while its response is written to a socket.
   * @returns the callback of the write, which confirms the delivery unless it gets an error, or the connection has failed
   */
  writing(receipt: Receipt, socket: Socket): (error?: Error | null) => void {
    // Node reports nothing about a pipelined response whose connection closes before its turn.
    const release = this.hold(() => {
      if (!socket.destroyed) return receipt
      release()
      return undefined
    })
    return (error) => {
      release()
      // Node also calls back a write that it has abandoned.
      if (!error && !socket.destroyed && socket.errored === null) this.sent(receipt)
    }
  }

  /** Like `writing`, for an HTTP response that has not begun. */
  responding(receipt: Receipt, response: ServerResponse): void {
    // Must run before the HTTP server's own listener, which may close the connection.
    response.prependListener('finish', this.writing(receipt, response.req.socket))
  }

  /** Sends the remaining confirmations. */
  async close(): Promise<void> {
    this.#closesAt = systemClock.monotonic() + CLOSE_MS
    systemClock.clearTimeout(this.#renewalTimer)
    this.#flush()
    await Promise.all(this.#running)
  }

  #flush(): void {
    const receipts = this.#batch
    this.#batch = []
    systemClock.clearTimeout(this.#batchTimer)
    this.#batchTimer = undefined
    if (this.#unconfirmedCount + receipts.length > UNCONFIRMED_MAX) this.#lost(receipts)
    else if (receipts.length > 0) this.#run(this.#confirm(receipts))
  }

  async #confirm(batch: readonly Receipt[]): Promise<void> {
    const givesUpAt = systemClock.monotonic() + GIVE_UP_MS
    let receipts = batch
    this.#unconfirmedCount += receipts.length
    for (;;) {
      const tried = receipts
      receipts = (await this.#send({ isSent: true, receipts })).map((index) => tried[index]!)
      this.#unconfirmedCount -= tried.length - receipts.length
      if (receipts.length === 0) return
      if (systemClock.monotonic() >= Math.min(givesUpAt, this.#closesAt)) break
      await delay(RETRY_MS)
    }
    this.#unconfirmedCount -= receipts.length
    this.#lost(receipts)
  }

  #renewLater(): void {
    if (this.#closesAt === Infinity)
      this.#renewalTimer ??= systemClock.setTimeout(() => this.#renew(), RENEWAL_MS).unref()
  }

  /** A failed renewal is not retried, because several more follow within the timeout. */
  #renew(): void {
    const held = [...this.#held].map((receiptOf) => receiptOf()).filter((receipt) => receipt !== undefined)
    for (let at = 0; at < held.length; at += CONFIRMATIONS_PER_BATCH)
      this.#run(this.#send({ isSent: false, receipts: held.slice(at, at + CONFIRMATIONS_PER_BATCH) }))
    this.#renewalTimer = undefined
    if (this.#held.size > 0) this.#renewLater()
  }

  #run(work: Promise<unknown>): void {
    const running = work.finally(() => this.#running.delete(running))
    this.#running.add(running)
  }

  #lost({ length: count }: readonly Receipt[]): void {
    this.#logger.warn(
      { count },
      'sent responses could not be confirmed, so their messages may be redelivered',
    )
  }
}
