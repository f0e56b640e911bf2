import type { Duplex } from 'node:stream'
import { type ByteParts, sharedInterval, systemClock } from '@sluice/foundation'
import { readDirectly } from './direct-reads.js'
import { EMPTY, type Frame, FrameKind, FrameParser, frameSizeBytes, packFrames } from './frame.js'
import type { RpcLimits } from './limits.js'
import { SendWindow } from './send-window.js'
import { SilenceError } from './silence.js'

/** How long the peer has to close a connection that this side has ended. */
const END_GRACE_MS = 1000
/** A connection is loaded once it passes this much between two checks, and stays so for this many checks. */
const LOAD = { bytes: 64 * 1024, checks: 30 } as const

/**
 * An established RPC connection. It parses incoming frames, batches the outgoing frames of one event loop turn into one
 * write, and closes when the peer is silent for too long.
 */
export class Connection {
  readonly #socket: Duplex
  readonly #limits: RpcLimits
  readonly #version: number
  readonly #onClose: (error: Error) => void
  #queue: Frame<ByteParts>[] = []
  #queuedBytes = 0
  #flushing: NodeJS.Immediate | undefined
  #lastHeard = systemClock.monotonic()
  #lastWatched = this.#lastHeard
  /** True if a frame was queued since the start of the last check. */
  #hasSent = false
  /** Sent and received since the last check. */
  #passedBytes = 0
  #loadedChecks = 0
  #window: SendWindow | undefined
  readonly #stopWatching: () => void
  #closed = false

  constructor(parts: {
    readonly socket: Duplex
    readonly limits: RpcLimits
    readonly version: number
    /** Called for every frame except pings and pongs. An exception closes the connection. */
    readonly onFrame: (frame: Frame) => void
    /** Called once, whichever side closed the connection. */
    readonly onClose: (error: Error) => void
    /** Called with its method when more bytes of an incomplete frame have arrived. */
    readonly onPartialFrame?: ((method: number) => void) | undefined
  }) {
    this.#limits = parts.limits
    this.#version = parts.version
    this.#onClose = parts.onClose
    const parser = new FrameParser(parts.limits.frameBytesMax, parts.version, (frame) => {
      // An earlier frame in the same chunk may have closed the connection.
      if (this.#closed) return
      if (frame.kind === FrameKind.PING) this.send({ ...frame, kind: FrameKind.PONG })
      else if (frame.kind === FrameKind.PONG) this.#window?.confirm(frame.id)
      else parts.onFrame(frame)
    })
    this.#socket = readDirectly(parts.socket, {
      room: () => parser.room,
      receive: (bytes) => {
        if (this.#closed) return
        this.#lastHeard = systemClock.monotonic()
        this.#passedBytes += typeof bytes === 'number' ? bytes : bytes.length
        try {
          if (typeof bytes === 'number') parser.advance(bytes)
          else parser.push(bytes)
          if (parser.partialMethod !== undefined) parts.onPartialFrame?.(parser.partialMethod)
        } catch (error) {
          this.close(error as Error)
        }
      },
    })
    this.#socket.on('error', (error) => this.close(error))
    this.#socket.on('end', () => this.close(new Error('the peer ended the connection')))
    this.#socket.on('close', () => this.close(new Error('the connection closed')))
    this.#stopWatching = sharedInterval(parts.limits.pingMs, () => this.#watch())
  }

  /** Bytes that are waiting to be sent. */
  get bufferedBytes(): number {
    return this.#queuedBytes + this.#socket.writableLength
  }

  get isLoaded(): boolean {
    return this.#loadedChecks > 0 || this.#passedBytes >= LOAD.bytes
  }

  /** Call it at most once. The window counts only the bytes that the caller reports to it. */
  openWindow(onRoom: () => void): SendWindow {
    return (this.#window = new SendWindow({ sendPing: (id) => this.#ping(id), onRoom }))
  }

  /**
   * Queues a frame, whose payload must not be modified until it is sent. Returns false if the buffer is full or the
   * connection is closed.
   */
  send(frame: Frame<ByteParts>): boolean {
    if (!this.enqueue(frame)) return false
    this.#flushing ??= systemClock.setImmediate(this.#flush)
    return true
  }

  /** Like `send`, but the caller must call `flush`. */
  enqueue(frame: Frame<ByteParts>): boolean {
    const size = frameSizeBytes(frame.payload)
    if (this.#closed || this.bufferedBytes + size > this.#limits.writeBufferBytesMax) return false
    this.#hasSent = true
    this.#queue.push(frame)
    this.#queuedBytes += size
    return true
  }

  /** Sends the queued frames now, instead of at the end of the event loop turn. */
  flush(): void {
    if (this.#queuedBytes === 0) return
    if (this.#flushing !== undefined) systemClock.clearImmediate(this.#flushing)
    this.#flush()
  }

  /**
   * Sends the queued frames, and ends the connection. The socket is destroyed if the peer does not close it in time.
   */
  end(error: Error): void {
    if (this.#closed) return
    this.#flush()
    this.#socket.end()
    endWithin(this.#socket, END_GRACE_MS)
    this.close(error)
  }

  close(error: Error): void {
    if (this.#closed) return
    this.#closed = true
    this.#stopWatching()
    this.#queue = []
    this.#queuedBytes = 0
    if (!this.#socket.writableEnded) this.#socket.destroy()
    this.#onClose(error)
  }

  readonly #flush = (): void => {
    this.#flushing = undefined
    if (this.#closed || this.#queue.length === 0) return
    const chunks = packFrames(this.#queue, this.#version, this.#queuedBytes)
    this.#passedBytes += this.#queuedBytes
    this.#queue = []
    this.#queuedBytes = 0
    if (chunks.length === 1) {
      this.#socket.write(chunks[0])
      return
    }
    // Combine the chunks into one network write.
    this.#socket.cork()
    for (const chunk of chunks) this.#socket.write(chunk)
    this.#socket.uncork()
  }

  #watch(): void {
    const now = systemClock.monotonic()
    // Traffic in both directions already shows each side that the other is alive.
    const needsPing = !this.#hasSent || this.#lastHeard <= this.#lastWatched
    this.#hasSent = false
    this.#loadedChecks = this.#passedBytes >= LOAD.bytes ? LOAD.checks : Math.max(this.#loadedChecks - 1, 0)
    this.#passedBytes = 0
    // If this process was stalled, it could not receive anything, so the silence does not count against the peer.
    if (now - this.#lastWatched > this.#limits.silentMs / 2) this.#lastHeard = now
    this.#lastWatched = now
    const silentMs = now - this.#lastHeard
    if (silentMs > this.#limits.silentMs) {
      this.close(new SilenceError(`received nothing from the peer for ${Math.round(silentMs)} ms`))
    } else if (needsPing) {
      this.#ping(0)
    }
    this.#window?.repeatPing()
  }

  #ping(id: number): void {
    this.send({ kind: FrameKind.PING, method: 0, id, payload: EMPTY })
  }
}

/** Destroys a socket if it has not closed within `graceMs`, so that a hung peer cannot keep it open. */
export function endWithin(socket: Duplex, graceMs: number): void {
  const timer = systemClock.setTimeout(() => socket.destroy(), graceMs)
  socket.once('close', () => systemClock.clearTimeout(timer))
}
