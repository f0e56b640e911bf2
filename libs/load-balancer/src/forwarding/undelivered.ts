import { deliveryReceipt } from '@sluice/contracts'
import { delay } from '@sluice/foundation'
import type { RelayLink } from '@sluice/relay'
import type { Logger } from 'pino'

const OPEN_MAX = 10_000
const RETRY_MS = 100
/** After this time, the messages are requeued only if their delivery is still pending, or their lease expires. */
const GIVE_UP_MS = 60_000

/**
 * Reports lost consume responses to any read manager, which requeues their messages. Retries for `GIVE_UP_MS`.
 *
 * Each consume response has a receipt for this purpose.
 */
export class Undelivered {
  readonly #links: () => readonly RelayLink[]
  readonly #logger: Logger
  readonly #closing = new AbortController()
  readonly #open = new Set<Promise<void>>()

  constructor(links: () => readonly RelayLink[], logger: Logger) {
    this.#links = links
    this.#logger = logger
  }

  /** Does nothing if the receipt is empty. */
  add(receipt: Uint8Array): void {
    if (receipt.length === 0) return
    if (this.#open.size >= OPEN_MAX) {
      this.#logger.warn(
        { requestId: deliveryReceipt.decode(receipt).requestId },
        'too many undelivered responses are pending, so the messages of this one are not requeued',
      )
      return
    }
    const telling = this.#tell(receipt).finally(() => this.#open.delete(telling))
    this.#open.add(telling)
  }

  /** Stops retrying, and waits for the reports in flight. */
  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.all(this.#open)
  }

  async #tell(receipt: Uint8Array): Promise<void> {
    for (let waitedMs = 0; waitedMs < GIVE_UP_MS; waitedMs += RETRY_MS) {
      for (const link of this.#links()) {
        if (!link.connected) continue
        try {
          await link.undelivered(receipt)
          return
        } catch {
          // Try the next read manager. A duplicate report is safe: the messages are requeued only once.
        }
      }
      if (this.#closing.signal.aborted) break
      await delay(RETRY_MS, this.#closing.signal).catch(() => undefined)
    }
    this.#logger.warn(
      { requestId: deliveryReceipt.decode(receipt).requestId },
      'a response did not reach its client, and no read manager could be told to requeue its messages',
    )
  }
}
