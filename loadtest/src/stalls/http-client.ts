import { API, type ResponseOf } from '@sluice/contracts'
import { type Dispatcher, Pool } from 'undici'
import { Failure } from './failure.js'

export type OperationId = keyof typeof API
/** The path parameters of a request, together with its query or body. */
export type Fields = Readonly<Record<string, unknown>>

/** Sends declared operations, with a connection for each request in flight, and without retries or pacing. */
export class HttpClient {
  readonly #pool: Pool
  readonly #authorization: string

  constructor(url: string, key: string) {
    this.#pool = new Pool(url, { connect: { timeout: 60_000 }, keepAliveTimeout: 60_000 })
    this.#authorization = `Bearer ${key}`
  }

  /** @throws Failure */
  send<Id extends OperationId>(id: Id, fields: Fields = {}): Promise<ResponseOf<Id>> {
    return this.open(id, fields).then((body) => body.json() as Promise<ResponseOf<Id>>)
  }

  /** Returns the body of a successful response as a stream. @throws Failure */
  open(id: OperationId, fields: Fields): Promise<Dispatcher.ResponseData['body']> {
    const { method, path: template, request } = API[id]
    const rest = Object.entries(fields).filter(
      ([name, value]) => value !== undefined && !template.includes(`{${name}}`),
    )
    const path = template.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
      encodeURIComponent(textOf(fields[name])),
    )
    if (request.bodies !== undefined) return this.request(method, path, Object.fromEntries(rest))
    const query = new URLSearchParams(rest.map(([name, value]): [string, string] => [name, textOf(value)]))
    return this.request(method, rest.length === 0 ? path : `${path}?${query.toString()}`)
  }

  /** @throws Failure */
  async request(method: string, path: string, json?: object): Promise<Dispatcher.ResponseData['body']> {
    const { statusCode, body } = await this.#pool.request({
      method,
      path,
      headers: { authorization: this.#authorization, ...(json && { 'content-type': 'application/json' }) },
      body: json === undefined ? null : JSON.stringify(json),
    })
    if (statusCode < 300) return body
    const { code, message } = (await body.json()) as { readonly code: string; readonly message: string }
    throw new Failure(code, `${method} ${path}: ${message}`, statusCode >= 500 || statusCode === 429)
  }

  /** Abandons the requests in flight. */
  close(): Promise<void> {
    return this.#pool.destroy()
  }
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : JSON.stringify(value)
}
