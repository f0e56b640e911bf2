import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { until } from '@sluice/e2e'
import type { TcpReply } from '../src/tcp/tcp-protocol.js'

const READ_BYTES = 4096

/** One connection of the TCP protocol. Like the real client, it parses each read of 4096 bytes on its own. */
export class TcpClient {
  readonly socket: Socket
  #unread = Buffer.alloc(0)

  /** @param localAddress another loopback address stands for another machine */
  constructor(port: number, localAddress = '127.0.0.1') {
    this.socket = connect({ host: '127.0.0.1', port, localAddress })
    this.socket.on('data', (chunk: Buffer) => (this.#unread = Buffer.concat([this.#unread, chunk])))
  }

  send(type: string, payload: unknown): this {
    this.socket.write(JSON.stringify({ type, payload }))
    return this
  }

  async read(): Promise<TcpReply> {
    await until(
      () => this.#unread.length >= READ_BYTES,
      20_000,
      () => 'no reply has arrived',
    )
    const text = this.#unread.subarray(0, READ_BYTES).toString()
    this.#unread = this.#unread.subarray(READ_BYTES)
    if (text.includes('}{')) throw new Error(`The client would split this reply: ${text}`)
    return JSON.parse(text) as TcpReply
  }

  /** Resolves once the server has handled the requests, and has closed its side too. */
  async close(): Promise<void> {
    if (!this.socket.closed) await once(this.socket.end(), 'close')
  }
}
