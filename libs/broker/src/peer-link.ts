import { RpcMethod } from '@sluice/contracts'
import type { ByteParts } from '@sluice/foundation'
import { RpcLink, type RpcLinkOptions } from '@sluice/rpc'

/**
 * The two connections to another broker. The main one carries log entries, snapshots and requests, and decides whether
 * the peer is connected. The urgent one carries what shows that this broker is alive, which must not wait behind them.
 */
export class PeerLink {
  readonly main: RpcLink
  readonly #options: RpcLinkOptions
  /**
   * Exists only while the main connection is loaded, so an idle cluster does not have to keep it alive, and a leader that
   * cannot replicate sends no heartbeats.
   */
  #urgent: RpcLink | undefined

  constructor(options: RpcLinkOptions) {
    this.#options = options
    this.main = new RpcLink({
      ...options,
      // Waiting requests would take all the room from the appends.
      limits: { pacedBytesMin: Infinity },
      onDown: (error) => {
        void this.#closeUrgent()
        options.onDown?.(error)
      },
    })
  }

  /** The main link stands in while the urgent one is not connected. */
  get urgent(): RpcLink {
    if (!this.main.isLoaded) {
      if (this.#urgent !== undefined) void this.#closeUrgent()
    } else if (this.#urgent === undefined) {
      const { host, port, identity, random, expectNode } = this.#options
      this.#urgent = new RpcLink({ host, port, identity, random, ...(expectNode && { expectNode }) })
    }
    return this.#urgent?.connected === true ? this.#urgent : this.main
  }

  /** A frame on the main link waits for that link's `flush`. */
  sendUrgent(frame: ByteParts): boolean {
    const { urgent } = this
    const isSent = urgent.enqueue(RpcMethod.RAFT, frame)
    if (urgent !== this.main) urgent.flush()
    return isSent
  }

  async close(): Promise<void> {
    await Promise.all([this.main.close(), this.#closeUrgent()])
  }

  async #closeUrgent(): Promise<void> {
    const urgent = this.#urgent
    this.#urgent = undefined
    await urgent?.close()
  }
}
