import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { noteLimitReached, systemClock } from '@sluice/foundation'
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
  /** At most this much of one connection counts towards `fullBytes`, so that one slow client cannot stop the others. */
  connectionBytes: 16 * MIB,
  /** Only the long polls of a slow client can fill this, or read managers of 0.10.0, which ignore the reports. */
  bytesMax: 1024 * MIB,
} as const

/** Repeated reports reach a read manager that has connected in the meantime. */
const REPORT_MS = 500

/** Counts the large responses that HTTP and WebSocket clients have not received yet, and disconnects stalled clients. */
export class UnsentResponses {
  readonly #memory = new ResponseMemory(CLIENT_UNSENT_LIMITS)
  readonly #report: ((bytes: number) => void) | undefined
  readonly #bySocket = new Map<Socket, number>()
  /** The sum over all connections, each with at most `connectionBytes`. */
  #cappedBytes = 0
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

  /** Like `bytes`, but above `fullBytes` only if many connections contribute. */
  get sharedBytes(): number {
    return Math.max(this.#cappedBytes, Math.min(this.bytes, CLIENT_UNSENT_LIMITS.fullBytes))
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
        release()
      },
    }
    let isCounted = true
    const release = (): void => {
      if (!isCounted) return
      isCounted = false
      this.#memory.release(sender, Infinity)
      this.#count(socket, -bytes)
      this.#changed()
    }
    this.#count(socket, bytes)
    this.#memory.add(sender, bytes)
    this.#changed()
    return release
  }

  #count(socket: Socket, bytes: number): void {
    const { connectionBytes } = CLIENT_UNSENT_LIMITS
    const before = this.#bySocket.get(socket) ?? 0
    const after = before + bytes
    this.#cappedBytes += Math.min(after, connectionBytes) - Math.min(before, connectionBytes)
    if (after > 0) this.#bySocket.set(socket, after)
    else this.#bySocket.delete(socket)
  }

  #changed(): void {
    const { softBytes, fullBytes } = CLIENT_UNSENT_LIMITS
    const level = Number(this.sharedBytes > softBytes) + Number(this.sharedBytes > fullBytes)
    if (level === this.#level) return
    this.#level = level
    this.#tell()
  }

  #tell(): void {
    if (this.#report === undefined) return
    systemClock.clearTimeout(this.#timer)
    this.#report(this.sharedBytes)
    if (this.#level === 2)
      noteLimitReached({
        name: 'unsent_response_bytes',
        max: CLIENT_UNSENT_LIMITS.fullBytes,
        remedy: 'Reads of large messages wait. Look for clients on slow links, or add a load balancer.',
        onlyDelays: true,
      })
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
