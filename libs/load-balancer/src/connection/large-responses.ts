import type { Socket } from 'node:net'
import { type ServerFrame, serverFrameBytes } from '@sluice/contracts'
import type { UnsentResponses } from '@sluice/service'

interface Parts {
  readonly socket: Socket
  readonly unsent: Pick<UnsentResponses, 'add'>
  /** Writes a frame as a WebSocket message of its own. Returns false if the connection is closing. */
  readonly write: (frame: ServerFrame, onWritten: () => void) => boolean
  /** Called for each response that the client has certainly not received. */
  readonly onUnsent: (id: number, receipt: Uint8Array | undefined) => void
}

interface Waiting {
  readonly frame: ServerFrame
  readonly onWritten: (() => void) | undefined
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

  constructor(parts: Parts) {
    this.#parts = parts
    parts.socket.once('close', () => this.#endWrite?.())
  }

  send(frame: ServerFrame, onWritten: (() => void) | undefined, receipt: Uint8Array | undefined): void {
    const { socket, unsent } = this.#parts
    this.#waiting.push({ frame, onWritten, receipt, release: unsent.add(socket, serverFrameBytes(frame)) })
    this.#writeNext()
  }

  /** Hands the waiting responses to the socket, ahead of a close frame. */
  flush(): void {
    const { write, onUnsent } = this.#parts
    for (const { frame, onWritten, receipt, release } of this.#waiting.splice(0)) {
      release()
      if (!write(frame, () => onWritten?.())) onUnsent(frame.id, receipt)
    }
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
