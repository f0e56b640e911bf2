import type { Socket } from 'node:net'
import type { buildConnector } from 'undici'

/** An HTTP connection that carries only liveness checks. It does not keep the process alive. */
export class Canary {
  /** The monotonic time at which connecting began, in milliseconds. */
  readonly openedAt = performance.now()
  /** The monotonic time of the last ping, in milliseconds. */
  pingedAt = this.openedAt
  readonly #request: string
  #socket: Socket | undefined
  #isClosed = false

  /** @param onEnd called when the connection fails or the server closes it, but not after `close` */
  constructor(base: string, connect: buildConnector.connector, onEnd: () => void) {
    const { hostname, host, protocol, port, pathname } = new URL(base)
    this.#request = `GET ${pathname}health/live HTTP/1.1\r\nhost: ${host}\r\n\r\n`
    const ended = (): void => {
      if (!this.#isClosed) onEnd()
    }
    connect({ hostname: hostname.replace(/^\[(.+)\]$/, '$1'), host, protocol, port }, (error, socket) => {
      if (error !== null) ended()
      else if (this.#isClosed) socket.destroy()
      else {
        this.#socket = socket
        socket.on('error', () => undefined).once('close', ended)
        socket.unref().resume()
      }
    })
  }

  /** Sends a liveness check, and returns a function that says whether any response, or the handshake, has arrived since. */
  ping(): () => boolean {
    this.pingedAt = performance.now()
    const before = this.#socket?.bytesRead
    this.#socket?.write(this.#request)
    return () => this.#socket?.bytesRead !== before
  }

  close(): void {
    this.#isClosed = true
    this.#socket?.destroy()
  }
}
