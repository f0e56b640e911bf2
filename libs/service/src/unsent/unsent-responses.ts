import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { systemClock } from '@sluice/foundation'
import { sentBytesOf } from '../clients/socket-bytes.js'
import { ResponseMemory, type Sender, UNSENT_LIMITS } from './response-memory.js'

const MIB = 1024 * 1024

/** A response up to this size fits into a socket's buffers, so it is not counted, and never waits for larger ones. */
export const SMALL_RESPONSE_BYTES = 64 * 1024

export const CLIENT_UNSENT_LIMITS = {
  ...UNSENT_LIMITS,
  /** Above this size, read managers also shrink their responses. */
  softBytes: 64 * MIB,
  stallMs: 10_000,
  /** Above this size, read managers start no large response. */
  fullBytes: 192 * MIB,
  /** Only read managers of 0.10.0, which ignore the reports, fill this. */
  bytesMax: 1024 * MIB,
} as const

/** Repeated reports reach a read manager that has connected in the meantime. */
const REPORT_MS = 500

/** Counts the large responses that HTTP and WebSocket clients have not received yet, and disconnects stalled clients. */
export class UnsentResponses {
  readonly #memory = new ResponseMemory(CLIENT_UNSENT_LIMITS)
  readonly #report: ((bytes: number) => void) | undefined
  /** How many of the limits the last report exceeded. */
  #level = 0
  #timer: NodeJS.Timeout | undefined

  /** @param report called when the total crosses `softBytes` or `fullBytes`, and periodically while it exceeds either */
  constructor(report?: (bytes: number) => void) {
    this.#report = report
  }

  get bytes(): number {
    return this.#memory.bytes
  }

  /** Counts a response until the result is called, or until its client has stalled, which destroys the socket. */
  add(socket: Socket, bytes: number): () => void {
    const sender: Sender = {
      tenant: socket.remoteAddress ?? '',
      get sentBytes() {
        return sentBytesOf(socket)
      },
      reject: () => {
        socket.destroy()
        this.#changed()
      },
    }
    this.#memory.add(sender, bytes)
    this.#changed()
    return () => {
      this.#memory.release(sender, Infinity)
      this.#changed()
    }
  }

  #changed(): void {
    const { softBytes, fullBytes } = CLIENT_UNSENT_LIMITS
    const level = Number(this.bytes > softBytes) + Number(this.bytes > fullBytes)
    if (level === this.#level) return
    this.#level = level
    this.#tell()
  }

  #tell(): void {
    if (this.#report === undefined) return
    systemClock.clearTimeout(this.#timer)
    this.#report(this.bytes)
    if (this.#level > 0) this.#timer = systemClock.setTimeout(() => this.#tell(), REPORT_MS).unref()
  }
}

/** Calls `done` once: with true when the socket has accepted a response's last byte, or with false if it has closed first. */
export function whenWritten(response: ServerResponse, done: (isSent: boolean) => void): void {
  const { socket } = response.req
  if (socket.destroyed) {
    done(false)
    return
  }
  const end = (): void => {
    response.off('finish', end)
    socket.off('close', end)
    // Node also finishes a response whose write it has abandoned.
    done(!socket.destroyed && !socket.errored)
  }
  // Must run before the HTTP server's own listener, which may close the connection.
  response.prependListener('finish', end)
  // Node reports nothing about a pipelined response whose connection closes before its turn.
  socket.setMaxListeners(0).on('close', end)
}
