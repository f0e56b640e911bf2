import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '@sluice/foundation'
import type { Undelivered } from './undelivered.js'

/** A connection, with the receipt of the last answer on it that gave messages, until that has surely arrived. */
interface Watched {
  receipt: Uint8Array | undefined
  /** Until when a reset of the connection says that the client has not read the answer. */
  resetsUntilMs: number
}

const NOTHING = Buffer.from('\r\n')
/**
 * A client that closes a connection with an answer still unread in its buffers resets it. So do some proxies with
 * connections that they have not used for seconds, and with those that they asked to be closed behind the answer.
 */
const RESET_MS = 1000

/**
 * Notices clients that left before they got their messages, also when their leaving and the answer crossed. A client
 * that had closed its connection refuses the answer's bytes, which the next write to the connection learns as EPIPE; a
 * client that got the answer and closed then refuses nothing. So when the end of a connection is read right behind an
 * answer, an empty line is written to it, which nobody reads. And a client that closes with the answer unread in its
 * buffers resets the connection.
 */
export class DeliveryWatch {
  readonly #undelivered: Undelivered
  readonly #clock: Clock
  readonly #watched = new WeakMap<Socket, Watched>()

  constructor(undelivered: Undelivered, clock: Clock) {
    this.#undelivered = undelivered
    this.#clock = clock
  }

  /** Another request came on the connection, so the client has read the answers before it. */
  requested(socket: Socket): void {
    const watched = this.#watched.get(socket)
    if (watched !== undefined) watched.receipt = undefined
  }

  /** An answer with messages is about to be written. */
  answering(socket: Socket, response: ServerResponse, receipt: Uint8Array): void {
    const watched = this.#watched.get(socket) ?? this.#watch(socket)
    watched.receipt = receipt
    watched.resetsUntilMs = response.shouldKeepAlive ? this.#clock.monotonic() + RESET_MS : 0
  }

  /** The connection closed while part of the answer was still here: the client cannot have it whole. */
  cutOff(socket: Socket): void {
    const watched = this.#watched.get(socket)
    if (watched !== undefined) this.#lost(watched)
  }

  #watch(socket: Socket): Watched {
    const watched: Watched = { receipt: undefined, resetsUntilMs: 0 }
    this.#watched.set(socket, watched)
    // Ahead of the HTTP server, which ends the connection then.
    socket.prependListener('end', () => {
      if (watched.receipt !== undefined) socket.write(NOTHING)
    })
    socket.on('error', (error: NodeJS.ErrnoException) => {
      const isUnread = error.code === 'ECONNRESET' && this.#clock.monotonic() < watched.resetsUntilMs
      if (error.code === 'EPIPE' || isUnread) this.#lost(watched)
    })
    return watched
  }

  #lost(watched: Watched): void {
    const { receipt } = watched
    watched.receipt = undefined
    if (receipt !== undefined) this.#undelivered.add(receipt)
  }
}
