import http from 'node:http'

export interface Reply {
  readonly status: number
  readonly body: Record<string, unknown>
}

/**
 * Returns the headers that make a request idempotent. Some tests also run version 0.2.0, which deduplicates by request
 * id.
 * @param id 32 hex digits
 */
export function retriableAs(id: string): Readonly<Record<string, string>> {
  return { 'idempotency-key': id, 'x-request-id': id }
}

/** A minimal JSON client of the public API, with one keep-alive connection pool and no retries. */
export class Api {
  readonly #agent = new http.Agent({ keepAlive: true, maxSockets: 64 })
  readonly #ports: readonly number[]
  #turn = 0

  /** @param ports the load balancers' ports, used round robin so that a retry reaches a different one */
  constructor(...ports: readonly number[]) {
    this.#ports = ports
  }

  post(path: string, body: unknown): Promise<Reply> {
    return this.raw('POST', path, JSON.stringify(body))
  }

  get(path: string, body?: unknown): Promise<Reply> {
    return this.raw('GET', path, body === undefined ? undefined : JSON.stringify(body))
  }

  raw(
    method: string,
    path: string,
    body: string | undefined,
    headers: http.OutgoingHttpHeaders = {},
  ): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const request = http.request(
        {
          host: '127.0.0.1',
          port: this.#ports[this.#turn++ % this.#ports.length],
          agent: this.#agent,
          method,
          path,
          headers: {
            ...(body === undefined
              ? {}
              : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }),
            ...headers,
          },
          timeout: 60_000,
        },
        (response) => {
          const chunks: Buffer[] = []
          response.on('data', (chunk: Buffer) => chunks.push(chunk))
          response.on('error', reject)
          response.on('end', () => {
            const text = Buffer.concat(chunks).toString()
            try {
              resolve({
                status: response.statusCode ?? 0,
                body: (text === '' ? {} : JSON.parse(text)) as Record<string, unknown>,
              })
            } catch (cause) {
              reject(new Error(`${method} ${path} returned invalid JSON: ${text.slice(0, 200)}`, { cause }))
            }
          })
        },
      )
      request.on('timeout', () => request.destroy(new Error(`${method} ${path} got no response within 60 s`)))
      request.on('error', reject)
      request.end(body)
    })
  }

  /** Returns the response body, and throws unless the request succeeds. */
  async must(
    method: 'GET' | 'POST' | 'PATCH' | 'DELETE',
    path: string,
    body?: unknown,
  ): Promise<Record<string, unknown>> {
    const response = await this.raw(method, path, body === undefined ? undefined : JSON.stringify(body))
    if (response.status !== 200 && response.status !== 201)
      throw new Error(
        `${method} ${path} ${JSON.stringify(body)} → ${response.status} ${JSON.stringify(response.body)}`,
      )
    return response.body
  }

  async registerProducer(topic: string): Promise<number> {
    return (await this.must('POST', '/producer/register', { topic_name: topic }))['producer_id'] as number
  }

  async registerConsumer(topic: string): Promise<number> {
    return (await this.must('POST', '/consumer/register', { topic_name: topic }))['consumer_id'] as number
  }

  close(): void {
    this.#agent.destroy()
  }
}
