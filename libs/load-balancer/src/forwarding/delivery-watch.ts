import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '@sluice/foundation'
import type { Undelivered } from './undelivered.js'

/** `receipt` is kept until the client is known to have read the last consume response. */
interface Watched {
  receipt: Uint8Array | undefined
  /** The monotonic time until which a connection reset means that the client did not read the response. */
  resetsUntilMs: number
}

const NOTHING = Buffer.from('\r\n')
/**
 * How long after a response a connection reset counts as a failed delivery, because a client that closes its socket
 * with unread data resets the connection. Later resets are ignored, and so are resets after a response with
 * `Connection: close`, because some proxies reset idle or closing connections even though they have read the response.
 */
const RESET_MS = 1000

/**
 * Detects clients that disconnected before they received their messages, even if the disconnect raced with the
 * response.
 *
 * If the client had already closed its socket, its TCP stack rejects the response, and the next write fails with EPIPE.
 * If the client closed after reading the response, that write succeeds. So when a connection ends right after a
 * response, an empty line is written as a probe. A client that closes with the response unread in its buffer is
 * detected by ECONNRESET.
 */
export class DeliveryWatch {
  readonly #undelivered: Undelivered
  readonly #clock: Clock
  readonly #watched = new WeakMap<Socket, Watched>()
  /** Several events can show the loss of one response. */
  readonly #reported = new WeakSet<Uint8Array>()

  constructor(undelivered: Undelivered, clock: Clock) {
    this.#undelivered = undelivered
    this.#clock = clock
  }

  /** A new request shows that the client has read the earlier responses. */
  requested(socket: Socket): void {
    const watched = this.#watched.get(socket)
    if (watched !== undefined) watched.receipt = undefined
  }

  /**
   * Call this before writing the response.
   * @param isLeased a reset then requeues nothing, because it does not prove that no worker is processing the messages
   */
  track(socket: Socket, response: ServerResponse, receipt: Uint8Array, isLeased = false): void {
    const watched = this.#watched.get(socket) ?? this.#watch(socket)
    watched.receipt = receipt
    watched.resetsUntilMs = response.shouldKeepAlive && !isLeased ? this.#clock.monotonic() + RESET_MS : 0
  }

  /**
   * Reports a response as undelivered, because the connection closed before it was completely written.
   * @param receipt that of the last response by default
   */
  cutOff(socket: Socket, receipt = this.#watched.get(socket)?.receipt): void {
    if (receipt === undefined || this.#reported.has(receipt)) return
    this.#reported.add(receipt)
    this.#undelivered.add(receipt)
  }

  #watch(socket: Socket): Watched {
    const watched: Watched = { receipt: undefined, resetsUntilMs: 0 }
    this.#watched.set(socket, watched)
    // Must run before the HTTP server's own listener, which closes the connection.
    socket.prependListener('end', () => {
      if (watched.receipt !== undefined) socket.write(NOTHING)
    })
    socket.on('error', (error: NodeJS.ErrnoException) => {
      const isUnread = error.code === 'ECONNRESET' && this.#clock.monotonic() < watched.resetsUntilMs
      if (error.code === 'EPIPE' || isUnread) this.cutOff(socket)
    })
    return watched
  }
}
