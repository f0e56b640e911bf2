import type { Socket } from 'node:net'
import { type Clock, InvariantError, systemClock, toError } from '@sluice/foundation'
import type { FramePriority } from '../host/outbox.js'
import type { SessionKeys } from './cluster-key.js'
import { encodeFrames, type Frame, FrameKind, FrameParser } from './frame.js'
import { PriorityQueues, type QueueBounds } from './priority-queues.js'
import { RecordOpener, RecordSealer } from './sealed-stream.js'
import { malformed, TransportError } from './transport-error.js'
import type { TransportLimits, TransportTimings } from './transport-options.js'

const EMPTY = new Uint8Array(0)

export interface LinkParts {
  readonly socket: Socket
  /** Bytes that were read from the socket during the handshake, but belong to the frames after it. */
  readonly head: Uint8Array
  /** `undefined` if the connection is unencrypted or uses TLS. */
  readonly keys: SessionKeys | undefined
  readonly limits: TransportLimits
  readonly timings: TransportTimings
  readonly clock: Clock
}

interface LinkEvents {
  /**
   * Called for every frame except pings and pongs. An exception closes the connection, except for an InvariantError,
   * which is rethrown.
   */
  readonly onFrame: (frame: Frame) => void
  /** Called once, whichever side closed the connection. */
  readonly onClose: (error: TransportError) => void
}

/**
 * A socket after the handshake. It parses incoming frames, sends outgoing frames by priority with one write per event
 * loop turn, and closes when the peer is silent for too long.
 */
export class Link {
  readonly #parts: LinkParts
  readonly #socket: Socket
  readonly #queues: PriorityQueues
  readonly #parser: FrameParser
  readonly #opener: RecordOpener | undefined
  readonly #sealer: RecordSealer | undefined
  #events: LinkEvents | undefined
  #bulkRoom: PromiseWithResolvers<undefined> | undefined
  #scheduled = false
  #lastHeard: number
  #lastWatched: number
  #timer: NodeJS.Timeout | undefined
  #bytesIn = 0
  #bytesOut = 0
  #closed = false

  constructor(parts: LinkParts) {
    this.#parts = parts
    this.#socket = parts.socket
    this.#queues = new PriorityQueues(parts.limits.queueBytesMax)
    this.#parser = new FrameParser(parts.limits.frameBytesMax, (frame) => this.#take(frame))
    if (parts.keys !== undefined) {
      this.#sealer = new RecordSealer(parts.keys.send)
      this.#opener = new RecordOpener(parts.keys.receive, (plain) => this.#opened(plain))
    }
    this.#lastHeard = this.#lastWatched = parts.clock.monotonic()
  }

  get closed(): boolean {
    return this.#closed
  }

  get bytesIn(): number {
    return this.#bytesIn
  }

  get bytesOut(): number {
    return this.#bytesOut
  }

  /** Queued bytes by priority, excluding the socket's own buffer. */
  get queuedBytes(): QueueBounds {
    return this.#queues.bytes
  }

  /** Sets the size limit for frames that are received from now on. */
  set frameBytesMax(bytes: number) {
    this.#parser.frameBytesMax = bytes
  }

  /** Takes ownership of the socket, without starting to read. */
  attach(events: LinkEvents): void {
    this.#events = events
    const socket = this.#socket
    socket.on('data', (chunk: Uint8Array) => this.#receive(chunk))
    socket.on('error', (error) => this.#lost(`the connection broke: ${error.message}`, error))
    socket.on('end', () => this.#ended())
    socket.on('close', () => this.#lost('the connection closed'))
    socket.on('drain', () => this.#schedule())
    this.#timer = systemClock.setInterval(() => this.#watch(), this.#parts.timings.pingMs)
  }

  read(): void {
    if (this.#closed) return
    if (this.#parts.head.length > 0) this.#receive(this.#parts.head)
    if (this.#socket.destroyed) this.#lost('the connection closed')
    else this.#socket.resume()
  }

  /** Returns false if the queue of this priority is full or the connection is closed. */
  send(frame: Frame, priority: FramePriority): boolean {
    if (this.#closed || !this.#queues.offer(frame, priority)) return false
    this.#schedule()
    return true
  }

  /**
   * Resolves when the send queue for bulk frames is less than half full.
   * @throws TransportError CONNECTION_LOST
   */
  whenBulkWritable(): Promise<void> {
    if (this.#closed) return Promise.reject(new TransportError('CONNECTION_LOST', 'the connection is closed'))
    if (this.#queues.hasBulkRoom) return Promise.resolve()
    this.#bulkRoom ??= Promise.withResolvers<undefined>()
    return this.#bulkRoom.promise
  }

  /**
   * Sends as much queued data as possible, and ends the socket. The socket is destroyed if the peer does not close it
   * in time.
   */
  end(error: TransportError): void {
    if (this.#closed) return
    this.#write(this.#queues.take(this.#parts.limits.socketBytesMax))
    // Keep reading, to see the peer's end of stream. Any further data is dropped.
    this.#socket.resume()
    endWithin(this.#socket, this.#parts.timings.closeGraceMs)
    this.close(error)
  }

  close(error: TransportError): void {
    if (this.#closed) return
    this.#closed = true
    systemClock.clearInterval(this.#timer)
    this.#queues.clear()
    if (!this.#socket.writableEnded) this.#socket.destroy()
    this.#bulkRoom?.reject(error)
    this.#bulkRoom = undefined
    this.#events?.onClose(error)
  }

  #schedule(): void {
    if (this.#scheduled || this.#closed) return
    this.#scheduled = true
    systemClock.setImmediate(this.#flush)
  }

  readonly #flush = (): void => {
    this.#scheduled = false
    // While the socket is full, frames stay in the queues, where urgent frames can still overtake them.
    if (this.#closed || this.#socket.writableNeedDrain) return
    this.#write(this.#queues.take(this.#parts.limits.socketBytesMax))
    if (this.#bulkRoom !== undefined && this.#queues.hasBulkRoom) {
      this.#bulkRoom.resolve(undefined)
      this.#bulkRoom = undefined
    }
    // If the socket is full, the next flush does nothing, and the drain event resumes sending.
    if (!this.#queues.isEmpty) this.#schedule()
  }

  #write(frames: readonly Frame[]): void {
    if (frames.length === 0) return
    const pieces = encodeFrames(frames)
    const sealed = this.#sealer === undefined ? pieces : pieces.flatMap((piece) => this.#sealer!.seal(piece))
    this.#socket.cork()
    for (const piece of sealed) {
      this.#bytesOut += piece.length
      this.#socket.write(piece)
    }
    this.#socket.uncork()
  }

  #receive(chunk: Uint8Array): void {
    if (this.#closed) return
    this.#bytesIn += chunk.length
    try {
      if (this.#opener !== undefined) this.#opener.push(chunk)
      else this.#opened(chunk)
    } catch (error) {
      if (error instanceof InvariantError) throw error
      this.close(
        error instanceof TransportError
          ? error
          : malformed(`cannot process the received data: ${toError(error).message}`, error),
      )
    }
  }

  /**
   * On an encrypted connection, only a complete record resets the idle timeout. Otherwise a corrupted length field
   * could keep the connection open forever.
   */
  #opened(plain: Uint8Array): void {
    if (this.#closed) return
    this.#lastHeard = this.#parts.clock.monotonic()
    this.#parser.push(plain)
  }

  #take(frame: Frame): void {
    // An earlier frame in the same chunk may have closed the link.
    if (this.#closed) return
    if (frame.kind === FrameKind.PING) this.send({ kind: FrameKind.PONG, payload: EMPTY }, 'urgent')
    else if (frame.kind !== FrameKind.PONG) this.#events?.onFrame(frame)
  }

  #ended(): void {
    if (this.#parser.isInsideFrame || this.#opener?.isInsideRecord === true)
      this.close(malformed('the peer ended the connection within a frame'))
    else this.#lost('the peer ended the connection')
  }

  #lost(why: string, cause?: Error): void {
    this.close(new TransportError('CONNECTION_LOST', why, { outcome: 'unknown', cause }))
  }

  #watch(): void {
    const { clock, timings } = this.#parts
    const now = clock.monotonic()
    // If this process was stalled, it could not receive anything, so the silence does not count against the peer.
    if (now - this.#lastWatched > timings.silentMs / 2) this.#lastHeard = now
    this.#lastWatched = now
    const silentMs = now - this.#lastHeard
    if (silentMs > timings.silentMs)
      this.#lost(`received nothing from the peer for ${Math.round(silentMs)} ms`)
    else this.send({ kind: FrameKind.PING, payload: EMPTY }, 'urgent')
  }
}

/** Ends a socket, and destroys it if it has not closed within `graceMs`, so that a hung peer cannot keep it open. */
export function endWithin(socket: Socket, graceMs: number): void {
  const timer = systemClock.setTimeout(() => socket.destroy(), graceMs)
  socket.once('close', () => systemClock.clearTimeout(timer))
  socket.end()
}
