import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export type Direction = 'requests' | 'responses'

/** A TCP proxy that injects faults into the client library's WebSocket connection, and passes HTTP unchanged. */
export class FaultyProxy {
  /** The paths of the POST requests that were sent over HTTP. */
  readonly posts: string[] = []
  handshakeCount = 0
  cutCount = 0
  rejectsUpgrades = false
  /** If true, the connection stays open, but its bytes are dropped. */
  isSilent = false
  #cut: { readonly direction: Direction; bytesLeft: number } | undefined
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer({ noDelay: true }, (client) => this.#accept(client))
  readonly #port: number

  private constructor(target: string) {
    this.#port = Number(new URL(target).port)
  }

  static async start(target: string): Promise<FaultyProxy> {
    const proxy = new FaultyProxy(target)
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Cuts the connection once, after it has passed this many more bytes in one direction. */
  cutAfter(direction: Direction, bytesLeft: number): void {
    this.#cut = { direction, bytesLeft }
  }

  stop(): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #accept(client: Socket): void {
    const server = connect({ host: '127.0.0.1', port: this.#port, noDelay: true })
    let isUpgraded = false
    let isCut = false
    const pass = (direction: Direction, chunk: Buffer, to: Socket): void => {
      if (isCut || (isUpgraded && this.isSilent)) return
      const cut = isUpgraded && this.#cut?.direction === direction ? this.#cut : undefined
      to.write(chunk.subarray(0, cut?.bytesLeft))
      if (cut === undefined || (cut.bytesLeft -= chunk.length) >= 0) return
      isCut = true
      this.#cut = undefined
      this.cutCount++
      client.end()
      server.end()
    }
    client.on('data', (chunk: Buffer) => {
      const [method, path = ''] = chunk.toString('latin1', 0, 100).split(' ')
      if (!isUpgraded && method === 'POST') this.posts.push(path)
      if (!isUpgraded && path === '/connection') {
        isUpgraded = true
        this.handshakeCount++
        isCut = this.rejectsUpgrades
        if (isCut) client.end('HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n')
      }
      pass('requests', chunk, server)
    })
    server.on('data', (chunk: Buffer) => pass('responses', chunk, client))
    for (const [socket, other] of [
      [client, server],
      [server, client],
    ] as const) {
      this.#sockets.add(socket)
      socket.on('error', () => undefined).once('close', () => other.end())
    }
  }
}
