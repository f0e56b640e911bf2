import type { Socket } from 'node:net'
import { encodeServerMessage, type ServerFrame, serverFrameBytes } from '@sluice/contracts'
import { type Clock, systemClock } from '@sluice/foundation'
import {
  type BudgetHolder,
  type ClientState,
  PROGRESS_LIMITS,
  SMALL_RESPONSE_BYTES,
  transferredBytesOf,
  type UnsentResponses,
} from '@sluice/service'
import type { WebSocket } from 'ws'
import type { BodyBudget } from '../forwarding/body-budget.js'
import { SMALL_BODY_BYTES } from '../forwarding/body-upload.js'
import { uploadTurn } from '../forwarding/upload-turns.js'
import { LargeResponses, type OnWritten } from './large-responses.js'

/** RFC 6455 §7.4. */
export const CloseCode = { STOPPING: 1001, MALFORMED: 1002, OVERLOADED: 1013 } as const

const MIB = 1024 * 1024
/** Small responses are joined into one WebSocket message until it has this many bytes. */
const MESSAGE_BYTES = MIB
/** While this many bytes are in the socket's buffer, no further requests are read. Large responses wait outside it. */
const PAUSE_BYTES = 16 * MIB
/** A client that leaves this many bytes in that buffer is disconnected. */
const UNREAD_BYTES_MAX = 256 * MIB
/** A client is disconnected after it has ignored this many pings in a row. */
const PINGS_MAX = 4
/** How long a client may take to confirm a close. */
const CLOSE_MS = 500
/** The interval between unsolicited pongs while a message is arriving. */
const PROGRESS_MS = 500
/** The header of a client's ping or pong. */
const CONTROL_HEADER_BYTES = 6
/** The limit of a WebSocket close frame. */
const REASON_BYTES_MAX = 123

interface ClientSocketParts {
  /** Incomplete messages count against it. */
  readonly budget: BodyBudget
  readonly unsent: Pick<UnsentResponses, 'add'>
  readonly clock: Pick<Clock, 'monotonic'>
  /**
   * Called with the request id of each response that is dropped, because the connection has closed. A large one can wait
   * for long, so it keeps its receipt.
   */
  readonly onUnsent: (id: number, receipt?: Uint8Array) => void
  /** Called when a large response has left, and the socket is not `isBacklogged`. */
  readonly onRoom: () => void
}

/**
 * The WebSocket of one client. It batches the responses of one turn of the event loop, and bounds the memory that a
 * client can occupy by sending or reading slowly.
 */
export class ClientSocket implements BudgetHolder {
  /** The number of complete messages, and 1 for the handshake. */
  servedMark = 1
  readonly #webSocket: WebSocket
  readonly #socket: Socket
  readonly #parts: ClientSocketParts
  readonly #large: LargeResponses
  #queue: ServerFrame[] = []
  #queuedBytes = 0
  #writeCallbacks: (() => void)[] | undefined
  /** The bytes that have arrived of a WebSocket message that is not complete yet. */
  #partialBytes = 0
  /** The part of `#partialBytes` that counts against the memory budget. */
  #countedBytes = 0
  #pingCount = 0
  /** `#countedBytes` at the latest ping. */
  #pingedBytes = 0
  /** The monotonic time at which the client was last told that its message is still arriving. */
  #progressMs = -Infinity

  constructor(webSocket: WebSocket, socket: Socket, parts: ClientSocketParts) {
    this.#webSocket = webSocket
    this.#socket = socket
    this.#parts = parts
    this.#large = new LargeResponses({
      ...parts,
      socket,
      write: (frame, done) => this.#writeLarge(frame, done),
    })
    // The library reports a protocol error, such as an oversized message, to the client and closes the connection.
    webSocket.on('error', () => this.#destroySoon())
    webSocket.on('message', () => {
      // The count restarts after the current chunk, so that the headers of fragments do not accumulate in it.
      this.#partialBytes = -Infinity
      // The message's requests now count against the budget themselves.
      this.#releaseBudget()
      this.#pingCount = 0
      this.servedMark++
    })
    webSocket.on('ping', ({ length }) => {
      this.#partialBytes -= length + CONTROL_HEADER_BYTES
      // The library has queued a pong.
      this.#limitUnread()
    })
    webSocket.on('pong', ({ length }) => {
      this.#partialBytes -= length + CONTROL_HEADER_BYTES
      // A client must not hold a part of the budget forever with a message that it never completes.
      if (this.#countedBytes === 0) this.#pingCount = 0
    })
    webSocket.once('close', () => this.#releaseBudget())
    // This listener runs after the library's own, which has parsed the chunk by then.
    socket.on('data', ({ length }: Buffer) => this.#received(length))
    socket.on('drain', () => webSocket.isPaused && webSocket.resume())
  }

  get isOpen(): boolean {
    return this.#webSocket.readyState === this.#webSocket.OPEN
  }

  /** True while many bytes of large responses wait for the client. */
  get isBacklogged(): boolean {
    return this.#large.isBacklogged
  }

  /** The state of the transport. It does not know the requests in flight. */
  get state(): ClientState {
    if (this.#partialBytes > 0 || this.#socket.writableLength > 0) return 'transferring'
    return this.#queue.length > 0 ? 'waiting' : 'idle'
  }

  get transferredBytes(): number {
    return transferredBytesOf(this.#socket)
  }

  evict(reason: string): void {
    this.#releaseBudget()
    this.#large.dropAll()
    this.close(CloseCode.OVERLOADED, reason)
    this.#socket.destroy()
  }

  /** @param onWritten the callback of the socket's write, which is never called if the frame is dropped */
  send(frame: ServerFrame, onWritten?: OnWritten, receipt?: Uint8Array): void {
    const sizeBytes = serverFrameBytes(frame)
    if (sizeBytes > SMALL_RESPONSE_BYTES) {
      this.#large.send(frame, onWritten, receipt)
      return
    }
    if (onWritten !== undefined) (this.#writeCallbacks ??= []).push(onWritten)
    if (this.#queue.push(frame) === 1) systemClock.setImmediate(this.#flush)
    this.#queuedBytes += sizeBytes
    if (this.#queuedBytes >= MESSAGE_BYTES) this.#flush()
  }

  /** Drops a large response that is still waiting for its turn. */
  drop(id: number): void {
    this.#large.drop(id)
  }

  ping(): void {
    // On a slow link, the client's pong waits behind its message.
    if (this.#countedBytes - this.#pingedBytes >= PROGRESS_LIMITS.progressBytes) this.#pingCount = 0
    this.#pingedBytes = this.#countedBytes
    if (this.#pingCount++ >= PINGS_MAX) this.#webSocket.terminate()
    else this.#webSocket.ping()
  }

  /** Sends the queued responses, and closes the connection. @param reason ASCII text */
  close(code: number, reason: string): void {
    this.#flush()
    this.#large.flush()
    this.#webSocket.close(code, reason.slice(0, REASON_BYTES_MAX))
    this.#destroySoon()
  }

  readonly #flush = (): void => {
    const frames = this.#queue
    const callbacks = this.#writeCallbacks
    this.#queue = []
    this.#queuedBytes = 0
    this.#writeCallbacks = undefined
    if (!this.isOpen) for (const { id } of frames) this.#parts.onUnsent(id)
    else if (frames.length > 0) {
      this.#write(
        encodeServerMessage(frames),
        callbacks && (() => callbacks.forEach((callback) => callback())),
      )
      this.#limitUnread()
    }
  }

  #writeLarge(frame: ServerFrame, onWritten: () => void): boolean {
    if (!this.isOpen || this.#socket.destroyed) return false
    this.#write(encodeServerMessage([frame]), onWritten)
    this.#limitUnread()
    return true
  }

  /** Without compression, `ws` writes each of its own frames at once, so this cannot interrupt one. */
  #write(parts: readonly Uint8Array[], onWritten: (() => void) | undefined): void {
    if (parts.length === 1) {
      this.#socket.write(parts[0]!, onWritten)
      return
    }
    this.#socket.cork()
    for (let i = 0; i < parts.length; i++)
      this.#socket.write(parts[i]!, i === parts.length - 1 ? onWritten : undefined)
    this.#socket.uncork()
  }

  #limitUnread(): void {
    const { bufferedAmount } = this.#webSocket
    if (bufferedAmount > UNREAD_BYTES_MAX) this.#webSocket.terminate()
    else if (bufferedAmount > PAUSE_BYTES) this.#webSocket.pause()
  }

  #received(sizeBytes: number): void {
    this.#partialBytes = Math.max(this.#partialBytes + sizeBytes, 0)
    this.#releaseBudget()
    if (this.#partialBytes === 0 || !this.isOpen) return
    this.#awaitTurn(sizeBytes)
    this.#reportProgress()
    if (this.#partialBytes <= SMALL_BODY_BYTES) return
    const { budget } = this.#parts
    if (budget.take(this.#partialBytes, this)) this.#countedBytes = this.#partialBytes
    else this.close(CloseCode.OVERLOADED, budget.rejection().message)
  }

  /** Shows the client that the connection is alive. On a slow link, its own ping waits behind its message. */
  #reportProgress(): void {
    const now = this.#parts.clock.monotonic()
    if (now - this.#progressMs < PROGRESS_MS) return
    this.#progressMs = now
    this.#webSocket.pong()
  }

  #releaseBudget(): void {
    if (this.#countedBytes === 0) return
    this.#parts.budget.endUpload(this)
    this.#parts.budget.release(this.#countedBytes)
    this.#countedBytes = 0
  }

  #awaitTurn(chunkBytes: number): void {
    const turn = uploadTurn(this.#partialBytes, chunkBytes)
    if (turn === undefined) return
    this.#socket.pause()
    void turn.then(() => this.#webSocket.isPaused || this.#socket.resume())
  }

  #destroySoon(): void {
    systemClock.setTimeout(() => this.#socket.destroy(), CLOSE_MS).unref()
  }
}
