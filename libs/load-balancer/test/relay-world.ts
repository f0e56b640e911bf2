import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect } from '@jest/globals'
import {
  BINARY_BODY_TYPE,
  encodeJson,
  ManagerHeader,
  type RelayedRequest,
  type RelayedResponse,
  splitBinaryBody,
} from '@sluice/contracts'
import { asBuffer, Closers, systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { type RelayedCaller, RelayServer } from '@sluice/relay'
import { pino } from 'pino'
import { Agent, request as sendRequest } from 'undici'
import { readLoadBalancerConfig } from '../src/config.js'
import { type LoadBalancer, startLoadBalancer } from '../src/load-balancer.js'
import { gaugeOf, Operation, RawConnection } from './raw-connection.js'

interface Received extends RelayedRequest {
  readonly caller: RelayedCaller
  /** Lets the manager respond to a request that it holds. */
  readonly release: () => void
}

/** The offset in the manager's produce response, which tells a client how its request arrived. */
export const Offset = { HTTP: 0, CONNECTION: 1 } as const
export const RECEIPT = 'receipt'
const LARGE_BYTES = 14_000_000

/**
 * A load balancer in front of one scripted manager that accepts relayed requests. The manager holds a request whose
 * body contains `hold` until the test releases it. With `pending`, the response must be confirmed, and with `large`, it exceeds a socket's buffers.
 */
export class RelayWorld {
  readonly requests: Received[] = []
  /** The receipts of the responses that were reported as undelivered. */
  readonly requeued: string[] = []
  /** The receipts of the responses that were confirmed as sent. */
  readonly confirmed: string[] = []
  readonly #closers = new Closers()
  readonly #ca: string | undefined
  readonly #agent: Agent
  #balancer: LoadBalancer | undefined
  readonly #relay = new RelayServer({
    nodeId: 'manager-1',
    handle: (request, caller) => this.#handle(request, caller),
    undelivered: (receipt) => void this.requeued.push(asBuffer(receipt).toString()),
    confirm: ({ isSent, receipts }) => {
      if (isSent) this.confirmed.push(...receipts.map((receipt) => asBuffer(receipt).toString()))
      return Promise.resolve([])
    },
  })

  /** @param ca the certificate to trust, if the load balancer uses TLS */
  private constructor(ca: string | undefined) {
    this.#ca = ca
    this.#agent = new Agent({ connect: ca === undefined ? {} : { ca } })
  }

  static async start(env: Record<string, string> = {}, ca?: string): Promise<RelayWorld> {
    const world = new RelayWorld(ca)
    await world.#start(env)
    return world
  }

  get port(): number {
    return this.#balancer!.port
  }

  get url(): string {
    return `${this.#ca === undefined ? 'http' : 'https'}://127.0.0.1:${this.port}`
  }

  async connect(): Promise<RawConnection> {
    const connection = await RawConnection.open(this.url, this.#ca === undefined ? {} : { ca: this.#ca })
    this.#closers.add('connection', () => connection.webSocket.terminate())
    return connection
  }

  /** Resolves with the requests that the manager has received, once there are `count` of them. */
  async received(count: number): Promise<readonly Received[]> {
    await eventually(() => expect(this.requests.length).toBe(count), 60_000)
    return this.requests
  }

  async untilGauge(name: string, value: number): Promise<void> {
    await eventually(async () => {
      const { body } = await sendRequest(`${this.url}/metrics`, { dispatcher: this.#agent })
      expect(gaugeOf(await body.text(), name)).toBe(value)
    }, 60_000)
  }

  /** Leaves the manager only HTTP, and waits until the load balancer asks clients to use that. */
  async closeRelay(): Promise<void> {
    await this.#relay.close()
    await eventually(async () => {
      const response = await (await this.connect()).request(Operation.PRODUCE, {})
      expect(response).toEqual({ useHttp: 'not executed' })
    }, 60_000)
  }

  stopBalancer(): Promise<void> {
    return this.#balancer!.stop()
  }

  async stop(): Promise<void> {
    for (const { release } of this.requests) release()
    await this.#closers.closeAll()
  }

  async #start(env: Record<string, string>): Promise<void> {
    const messages = [{ partition: 't.1', offset: Offset.HTTP, timestamp: 0 }]
    const http = createServer((request, response) => {
      if (request.headers[ManagerHeader.CONFIRMS] === '1' && request.url!.includes('pending'))
        response.setHeader(ManagerHeader.RECEIPT, btoa(RECEIPT))
      response
        .setHeader('content-type', 'application/json')
        .end(JSON.stringify({ status: 'success', producer_id: 1, messages }))
    })
    this.#relay.attach(http)
    await once(http.listen(0, '127.0.0.1'), 'listening')
    this.#closers.add('manager', async () => {
      await this.#relay.close()
      http.close().closeAllConnections()
    })
    const manager = `127.0.0.1:${(http.address() as AddressInfo).port}`
    const config = readLoadBalancerConfig({
      LOAD_BALANCER_PORT: '0',
      LOAD_BALANCER_WRITE_MANAGERS: manager,
      LOAD_BALANCER_READ_MANAGERS: manager,
      LOAD_BALANCER_HEALTH_TIMEOUT_MS: '60000',
      LOAD_BALANCER_CONNECT_TIMEOUT_MS: '60000',
      LOAD_BALANCER_CALL_TIMEOUT_MS: '120000',
      LOAD_BALANCER_DRAIN_MS: '60000',
      ...env,
    })
    this.#balancer = await startLoadBalancer(config, pino({ level: 'silent' }), systemClock)
    this.#closers.add('load balancer', () => this.stopBalancer())
    this.#closers.add('agent', () => this.#agent.destroy())
    await this.#untilRelaying()
  }

  /** Waits until the relay connections for small and for large requests are open. */
  async #untilRelaying(): Promise<void> {
    const probe = await eventually(() => this.connect(), 60_000)
    for (const [operation, size] of [
      [Operation.PRODUCE, 0],
      [Operation.PRODUCE, 20_000],
      [Operation.ACK, 0],
    ] as const)
      await eventually(async () => {
        expect(await probe.request(operation, { padding: 'x'.repeat(size) })).toMatchObject({ status: 200 })
      }, 60_000)
    probe.webSocket.terminate()
    await this.untilGauge('sluice_client_connections', 0)
    this.requests.length = 0
  }

  async #handle(request: RelayedRequest, caller: RelayedCaller): Promise<RelayedResponse> {
    const body = asBuffer(request.body)
    await new Promise<void>((release) => {
      this.requests.push({ ...request, caller, release })
      if (!body.includes('hold')) release()
    })
    const isBinary = request.contentType === BINARY_BODY_TYPE
    const receipt = Buffer.from(request.path === '/consumer/consume' ? RECEIPT : '')
    const response = { status: 200, isProblem: false, headers: [], receipt }
    const { messages = [] } = JSON.parse(splitBinaryBody(body).json.toString()) as { messages?: unknown[] }
    const place = { partition: 't.1', offset: isBinary ? Offset.CONNECTION : Offset.HTTP, timestamp: 0 }
    const padding = body.includes('large') ? 'x'.repeat(LARGE_BYTES) : undefined
    return {
      ...response,
      isPending: body.includes('pending') ? request.confirms : undefined,
      body: encodeJson({
        status: 'success',
        path: request.path,
        messages: messages.map(() => place),
        padding,
      }),
    }
  }
}
