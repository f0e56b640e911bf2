import { subscribe } from 'node:diagnostics_channel'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'

export interface ReceivedRequest {
  readonly path: string
  readonly key: string | undefined
  readonly authorization: string | undefined
  readonly body: Record<string, unknown>
}

interface ProxyPage {
  /** The status code. */
  readonly html: number
  readonly headers?: Record<string, string>
}

type Reply = Record<string, unknown> | 'hang up' | 'silence' | ProxyPage

/** The invariants that the library has violated since a cluster last stopped. */
const violations: unknown[] = []
subscribe('sluice:invariant', (error) => void violations.push(error))

/** A server that responds as the test specifies, and records the requests. */
export class StubCluster {
  readonly requests: ReceivedRequest[] = []
  /** Liveness checks are only counted, because their timing depends on the speed of the machine. */
  livenessCheckCount = 0
  readonly url: string
  readonly #server: ReturnType<typeof createServer>

  private constructor(server: ReturnType<typeof createServer>) {
    this.#server = server
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  static async start(
    respond: (request: ReceivedRequest, nth: number) => Reply | Promise<Reply>,
  ): Promise<StubCluster> {
    const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      if (request.url === '/health/live') {
        stub.livenessCheckCount++
        response.end()
        return
      }
      const chunks: Buffer[] = []
      for await (const chunk of request) chunks.push(chunk as Buffer)
      const text = Buffer.concat(chunks).toString()
      const received = {
        path: request.url!,
        key: request.headers['idempotency-key'] as string | undefined,
        authorization: request.headers.authorization,
        body: (text === '' ? {} : JSON.parse(text)) as Record<string, unknown>,
      }
      stub.requests.push(received)
      const reply = await respond(received, stub.requests.filter(({ path }) => path === received.path).length)
      if (reply === 'silence') return
      if (reply === 'hang up') request.socket.destroy()
      else if ('html' in reply) {
        const { html, headers } = reply as ProxyPage
        response.writeHead(html, headers).end('<html>')
      } else {
        if (reply['code'] === 'RATE_LIMITED') response.writeHead(429, { 'retry-after': '60' })
        response.end(JSON.stringify({ status: 'success', ...reply }))
      }
    }
    const server = createServer((request, response) => void serve(request, response))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const stub = new StubCluster(server)
    return stub
  }

  of(path: string): readonly ReceivedRequest[] {
    return this.requests.filter((request) => request.path === path)
  }

  dropConnections(): void {
    this.#server.closeAllConnections()
  }

  /** @throws the first invariant that the library has violated */
  async stop(): Promise<void> {
    this.dropConnections()
    await new Promise((resolve) => this.#server.close(resolve))
    if (violations.length > 0) throw violations.splice(0)[0] as Error
  }
}

/** The response to a consumer's registration. */
export function registered({ body }: ReceivedRequest): Record<string, unknown> {
  const settings = { lease_ms: body['lease_ms'] ?? 30_000, deliveries_max: 5, order: 'any' }
  return { consumer_id: 7, ...(body['ack'] === 'each' && { settings }) }
}

export function placesOf({ body }: ReceivedRequest): Record<string, unknown> {
  const messages = body['messages'] as unknown[]
  return {
    durability: 'quorum',
    messages: messages.map((_, offset) => ({ partition: 't.1', offset, timestamp: 0 })),
  }
}

export function failure(
  code: string,
  { retriable = false, outcome = 'no', ...more }: Record<string, unknown> = {},
): Reply {
  return { status: 'failure', code, message: `it says ${code}`, retriable, outcome, ...more }
}
