import type { Socket } from 'node:net'
import { toError } from '@sluice/foundation'
import { encodeFrames, type Frame, FRAME_HEADER_BYTES, frameAt, FrameKind, frameSizeAt } from './frame.js'
import { HANDSHAKE_FRAME_BYTES_MAX } from './hello.js'
import { endWithin } from './link.js'
import { decodeRejection, encodeRejection, type Rejection } from './rejection.js'
import { malformed, RefusedError, TransportError } from './transport-error.js'

/**
 * A socket during the handshake, in which the two sides take turns to send small frames. It never parses beyond the
 * requested frame. Any failure rejects the pending read, or the next one.
 */
export class HandshakeChannel {
  readonly socket: Socket
  readonly #signal: AbortSignal
  /** Received bytes that have not been read: at most one socket chunk plus one frame. */
  #bytes: Uint8Array = new Uint8Array(0)
  #failure: Error | undefined
  #reader: PromiseWithResolvers<Frame> | undefined
  #detached = false

  /** @param signal cancels the handshake */
  constructor(socket: Socket, signal: AbortSignal) {
    this.socket = socket
    this.#signal = signal
    socket.on('data', this.#onData)
    socket.on('error', this.#onError)
    socket.on('end', this.#onEnd)
    socket.on('close', this.#onEnd)
    signal.addEventListener('abort', this.#onAbort, { once: true })
    if (signal.aborted) this.#onAbort()
    if (socket.destroyed) this.#onEnd()
  }

  get detached(): boolean {
    return this.#detached
  }

  write(kind: FrameKind, payload: Uint8Array): void {
    for (const piece of encodeFrames([{ kind, payload }])) this.socket.write(piece)
  }

  /**
   * Reads the next frame, which must be of this kind, and returns its payload.
   * @throws RefusedError if the peer rejects the connection, TransportError otherwise, or the signal's reason
   */
  async read(kind: FrameKind): Promise<Uint8Array> {
    const frame = await this.#next()
    if (frame.kind === FrameKind.REJECTION) throw new RefusedError(decodeRejection(frame.payload), 'peer')
    if (frame.kind !== kind) throw malformed(`unexpected frame of kind ${frame.kind} during the handshake`)
    return frame.payload
  }

  /** Pauses and releases the socket, and returns the unread bytes. */
  detach(): Uint8Array {
    this.#detached = true
    // Prevent an unhandled error until the next owner adds its listener.
    this.socket.on('error', ignore)
    this.socket.pause()
    this.socket.off('data', this.#onData)
    this.socket.off('error', this.#onError)
    this.socket.off('end', this.#onEnd)
    this.socket.off('close', this.#onEnd)
    this.#signal.removeEventListener('abort', this.#onAbort)
    return this.#bytes
  }

  /**
   * Sends the peer the reason why it is rejected, and ends the socket. The socket is destroyed if the peer does not
   * close it within `graceMs`.
   */
  reject(rejection: Rejection, graceMs: number): void {
    this.write(FrameKind.REJECTION, encodeRejection(rejection))
    this.detach()
    this.socket.resume()
    endWithin(this.socket, graceMs)
  }

  destroy(): void {
    this.detach()
    this.socket.destroy()
  }

  #next(): Promise<Frame> {
    this.#reader = Promise.withResolvers<Frame>()
    const { promise } = this.#reader
    this.#advance()
    return promise
  }

  /** Completes the pending read if its frame has arrived. */
  #advance(): void {
    if (this.#reader === undefined) {
      this.socket.pause()
      return
    }
    try {
      const frame = this.#cut()
      if (frame !== undefined) this.#reader.resolve(frame)
      else if (this.#failure !== undefined) this.#reader.reject(this.#failure)
      else {
        this.socket.resume()
        return
      }
    } catch (error) {
      this.#reader.reject(toError(error))
    }
    this.#reader = undefined
  }

  #cut(): Frame | undefined {
    const bytes = this.#bytes
    if (bytes.length < FRAME_HEADER_BYTES) return undefined
    const size = frameSizeAt(bytes, 0, HANDSHAKE_FRAME_BYTES_MAX)
    if (bytes.length < size) return undefined
    this.#bytes = bytes.subarray(size)
    return frameAt(bytes, 0, size)
  }

  #fail(error: Error): void {
    this.#failure ??= error
    this.#reader?.reject(this.#failure)
    this.#reader = undefined
  }

  readonly #onData = (chunk: Uint8Array): void => {
    this.#bytes = this.#bytes.length === 0 ? chunk : Buffer.concat([this.#bytes, chunk])
    this.#advance()
  }

  readonly #onError = (cause: NodeJS.ErrnoException): void => {
    const { code, message } = cause
    // In TLS 1.3, the server checks the client certificate after the client considers itself connected.
    if (code?.startsWith('ERR_SSL_') === true && code.includes('ALERT'))
      this.#fail(new RefusedError({ code: 'TLS', message }, 'peer'))
    else
      this.#fail(
        new TransportError('CONNECTION_LOST', `the connection broke during the handshake: ${message}`, {
          cause,
        }),
      )
  }

  readonly #onEnd = (): void =>
    this.#fail(
      this.#bytes.length > 0
        ? malformed('the peer ended the connection within a frame')
        : new TransportError('CONNECTION_LOST', 'the peer ended the connection during the handshake'),
    )

  readonly #onAbort = (): void => this.#fail(toError(this.#signal.reason))
}

function ignore(): void {
  // The close event that follows an error is handled instead.
}
