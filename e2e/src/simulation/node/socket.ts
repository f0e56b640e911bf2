import { type AddressInfo, Socket } from 'node:net'
import type { Endpoint } from '../network/endpoint.js'
import { HOST } from '../network/simulated-network.js'

type Done = (error?: Error | null) => void

interface Chunk {
  readonly chunk: string | Uint8Array
  readonly encoding: BufferEncoding
}

interface HttpParser {
  /** Leaves the server's list of connections. */
  remove(): void
  close(): void
}

const openSockets = new Set<Socket & { readonly parser?: HttpParser | null }>()

/** Node holds an HTTP parser until its socket closes, which would keep a finished world in memory. */
export function releaseSockets(): void {
  for (const { parser } of openSockets) {
    parser?.remove()
    parser?.close()
  }
  openSockets.clear()
}

export function networkError(syscall: string, code: string, port?: number): Error {
  const message = port === undefined ? `${syscall} ${code}` : `${syscall} ${code} ${HOST}:${port}`
  return Object.assign(new Error(message), { code, syscall })
}

/**
 * A `net.Socket` on a simulated connection. Callers have already constructed their socket when they connect, so this
 * class is never constructed: `adopt` swaps the prototype.
 */
export class SimulatedSocket extends Socket {
  declare connecting: boolean
  declare timeout: number
  declare private endpoint: Endpoint | undefined
  declare private idleTimer: NodeJS.Timeout | undefined
  declare protected receivedBytes: number

  static {
    const getters: Record<string, (socket: SimulatedSocket) => unknown> = {
      bytesRead: (socket) => socket.receivedBytes,
      pending: ({ endpoint }) => endpoint === undefined,
    }
    for (const [name, get] of Object.entries(getters))
      Object.defineProperty(this.prototype, name, {
        get(this: SimulatedSocket) {
          return get(this)
        },
      })
  }

  static adopt(real: Socket): SimulatedSocket {
    const { timeout = 0 } = real
    real.setTimeout(0)
    const socket = Object.setPrototypeOf(real, SimulatedSocket.prototype) as SimulatedSocket
    openSockets.add(socket.once('close', () => openSockets.delete(socket)))
    socket.receivedBytes = 0
    socket.connecting = true
    return socket.setTimeout(timeout)
  }

  open(endpoint: Endpoint): void {
    this.endpoint = endpoint
    this.connecting = false
    endpoint.attach({
      receive: (bytes) => {
        this.idleTimer?.refresh()
        this.receivedBytes += bytes?.length ?? 0
        const wantsMore = this.push(bytes)
        // As in Node, a socket without a consumer still ends.
        if (bytes === null) this.read(0)
        return wantsMore
      },
      reset: () => void this.destroy(networkError('read', 'ECONNRESET')),
    })
  }

  override setTimeout(ms: number, callback?: () => void): this {
    if (this.destroyed) return this
    this.timeout = ms
    clearTimeout(this.idleTimer)
    this.idleTimer = ms > 0 ? setTimeout(() => this.emit('timeout'), ms) : undefined
    if (callback === undefined) return this
    return ms > 0 ? this.once('timeout', callback) : this.off('timeout', callback)
  }

  override ref(): this {
    return this
  }

  override unref(): this {
    return this
  }

  override resetAndDestroy(): this {
    this.endpoint?.close(true)
    return this.destroy()
  }

  /** Node derives `localAddress` and `address()` from this. */
  _getsockname(): AddressInfo {
    return { address: HOST, family: 'IPv4', port: this.endpoint?.port ?? 0 }
  }

  _getpeername(): AddressInfo {
    return { address: HOST, family: 'IPv4', port: this.endpoint?.peer.port ?? 0 }
  }

  override _read(): void {
    this.endpoint?.resume()
  }

  override _write(chunk: Chunk['chunk'], encoding: BufferEncoding, done: Done): void {
    this._writev([{ chunk, encoding }], done)
  }

  override _writev(chunks: Chunk[], done: Done): void {
    if (this.endpoint === undefined) {
      this.once('connect', () => this._writev(chunks, done))
      return
    }
    this.idleTimer?.refresh()
    const parts = chunks.map(({ chunk, encoding }) =>
      typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk,
    )
    this.endpoint.write(Buffer.concat(parts), done)
  }

  override _final(done: Done): void {
    if (this.endpoint === undefined) {
      this.once('connect', () => this._final(done))
      return
    }
    this.endpoint.end()
    done()
  }

  override _destroy(error: Error | null, done: Done): void {
    clearTimeout(this.idleTimer)
    this.endpoint?.close()
    super._destroy(error, done)
  }
}
