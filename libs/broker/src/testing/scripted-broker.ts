import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { errorBody } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import { type RpcCaller, type RpcPeer, RpcServer } from '@sluice/rpc'
import { abandonedError } from '../rpc/broker-calls.js'

type ScriptedHandler = (
  method: number,
  payload: Uint8Array,
  peer: RpcPeer,
  caller: RpcCaller,
) => Uint8Array | Promise<Uint8Array>

/** A fake broker that accepts real RPC connections from managers and responds as a test directs. */
export class ScriptedBroker {
  readonly #respond: ScriptedHandler
  readonly #clusterId: () => string
  readonly #nodeId: string
  #http: Server | undefined
  #rpc: RpcServer | undefined
  #port = 0

  constructor(parts: {
    readonly nodeId: string
    readonly clusterId: () => string
    readonly respond: ScriptedHandler
  }) {
    this.#nodeId = parts.nodeId
    this.#clusterId = parts.clusterId
    this.#respond = parts.respond
  }

  get port(): number {
    return this.#port
  }

  get isUp(): boolean {
    return this.#rpc !== undefined
  }

  /** Starts listening. After `stop`, the broker listens on the same port again. */
  async start(): Promise<void> {
    const rpc = new RpcServer({
      identity: () => ({ clusterId: this.#clusterId(), nodeId: this.#nodeId, role: 'broker' }),
      handlers: {
        request: this.#respond,
        message: () => undefined,
      },
      abandonedError: abandonedError(),
      encodeError: (error) => ({
        ...errorBody(
          error instanceof BrokerError
            ? error
            : new BrokerError('INTERNAL', messageOf(error), { outcome: 'unknown' }),
          'broker',
        ),
      }),
    })
    const http = createServer()
    rpc.attach(http)
    await new Promise<void>((resolve, reject) => {
      http.once('error', reject)
      http.listen(this.#port, '127.0.0.1', resolve)
    })
    this.#port = (http.address() as AddressInfo).port
    this.#http = http
    this.#rpc = rpc
  }

  /** Closes every connection and stops listening, as if the process had been killed. */
  async stop(): Promise<void> {
    const http = this.#http
    await this.#rpc?.close()
    this.#rpc = undefined
    this.#http = undefined
    await new Promise<void>((resolve) => {
      if (http === undefined) resolve()
      else http.close(() => resolve()).closeAllConnections()
    })
  }
}
