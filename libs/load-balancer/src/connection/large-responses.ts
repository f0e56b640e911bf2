import type { Socket } from 'node:net'
import { type ServerFrame, serverFrameBytes } from '@sluice/contracts'
import { CLIENT_UNSENT_LIMITS, type UnsentResponses } from '@sluice/service'

interface Parts {
  readonly socket: Socket
  readonly unsent: Pick<UnsentResponses, 'add'>
  /** Writes a frame as a WebSocket message of its own. Returns false if the connection is closing. */
  readonly write: (frame: ServerFrame, onWritten: () => void) => boolean
  /** Called for each response that the client has certainly not received. */
  readonly onUnsent: (id: number, receipt: Uint8Array | undefined) => void
  /** Called when a response has left, and the rest are not `isBacklogged`. */
  readonly onRoom: () => void
}

/** The callback of a write. It gets an error if the response was dropped instead. */
export type OnWritten = (error?: Error | null) => void

const DROPPED = new Error('the response was dropped')

interface Waiting {
  readonly frame: ServerFrame
  readonly onWritten: OnWritten | undefined
  readonly receipt: Uint8Array | undefined
  readonly release: () => void
}

/**
 * Writes the large responses of one client's WebSocket one at a time. Small ones therefore wait for at most one, and a
 * closed connection shows which responses were not sent.
 */
export class LargeResponses {
  readonly #parts: Parts
  readonly #waiting: Waiting[] = []
  /** Ends the write in flight. */
  #endWrite: (() => void) | undefined
  #bytes = 0

  constructor(parts: Parts) {
    this.#parts = parts
    parts.socket.once('close', () => this.#endWrite?.())
  }

  get isBacklogged(): boolean {
    return this.#bytes > CLIENT_UNSENT_LIMITS.connectionBytes
  }

  send(frame: ServerFrame, onWritten: OnWritten | undefined, receipt: Uint8Array | undefined): void {
    const { socket, unsent, onRoom } = this.#parts
    const sizeBytes = serverFrameBytes(frame)
    const uncount = unsent.add(socket, sizeBytes)
    const release = (): void => {
      uncount()
      this.#bytes -= sizeBytes
      if (!this.isBacklogged) onRoom()
    }
    this.#bytes += sizeBytes
    this.#waiting.push({ frame, onWritten, receipt, release })
    this.#writeNext()
  }

  /** Drops a request's response, unless its write has begun. */
  drop(id: number): void {
    const at = this.#waiting.findIndex(({ frame }) => frame.id === id)
    if (at !== -1) this.#dropped(this.#waiting.splice(at, 1)[0]!)
  }

  dropAll(): void {
    for (const waiting of this.#waiting.splice(0)) this.#dropped(waiting)
  }

  /** Hands the waiting responses to the socket, ahead of a close frame. */
  flush(): void {
    const { write, onUnsent } = this.#parts
    for (const { frame, onWritten, receipt, release } of this.#waiting.splice(0)) {
      release()
      if (!write(frame, () => onWritten?.())) onUnsent(frame.id, receipt)
    }
  }

  #dropped({ frame, onWritten, receipt, release }: Waiting): void {
    release()
    onWritten?.(DROPPED)
    this.#parts.onUnsent(frame.id, receipt)
  }

  #writeNext(): void {
    while (this.#endWrite === undefined && this.#waiting.length > 0) this.#write(this.#waiting.shift()!)
  }

  #write({ frame, onWritten, receipt, release }: Waiting): void {
    const { socket, write, onUnsent } = this.#parts
    // Node joins buffered writes, and the failure of a joined write does not prove that this message is incomplete.
    const isAlone = socket.writableLength === 0
    const end = (): void => {
      if (this.#endWrite !== end) return
      this.#endWrite = undefined
      release()
      onWritten?.()
      // Node also calls back a write that it has abandoned.
      if (isAlone && (socket.destroyed || socket.errored !== null)) onUnsent(frame.id, receipt)
      this.#writeNext()
    }
    if (write(frame, end)) this.#endWrite = end
    else {
      release()
      onUnsent(frame.id, receipt)
    }
  }
}
