import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type Api, decodeResponse, encodeRequest, FrameReader, type Sparse } from '@sluice/kafka-protocol'

/** A connection that sends exactly the requests that a test gives it, without waiting for earlier responses. */
export class WireClient {
  clientId = 'test'
  readonly closed: Promise<unknown>
  readonly socket: Socket
  readonly #waiting: { resolve: (frame: Uint8Array) => void; reject: (error: Error) => void }[] = []
  #correlationId = 0

  private constructor(socket: Socket) {
    this.socket = socket
    const frames = new FrameReader(() => 2 ** 30)
    socket.on('error', () => undefined)
    socket.on('data', (chunk: Buffer) => {
      frames.push(chunk)
      for (let frame = frames.next(); frame !== undefined; frame = frames.next())
        this.#waiting.shift()?.resolve(frame)
    })
    this.closed = new Promise((resolve) => socket.once('close', resolve)).then(() => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('the connection was closed'))
    })
  }

  static async open(address: string): Promise<WireClient> {
    const socket = connect({ host: '127.0.0.1', port: Number(address.split(':').at(-1)), noDelay: true })
    await once(socket, 'connect')
    return new WireClient(socket)
  }

  /** Sends a request that gets no response. */
  post<Request>(api: Api<Request>, version: number, request: NoInfer<Sparse<Request>>): void {
    const header = { correlationId: ++this.#correlationId, clientId: this.clientId }
    this.socket.write(Buffer.concat(encodeRequest(api, version, header, request)))
  }

  async send<Request, Response>(
    api: Api<Request, Response>,
    version: number,
    request: NoInfer<Sparse<Request>>,
  ) {
    this.post(api, version, request)
    return decodeResponse(api, version, await this.nextFrame())
  }

  nextFrame(): Promise<Uint8Array> {
    if (this.socket.destroyed) return Promise.reject(new Error('the connection was closed'))
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }))
  }
}
