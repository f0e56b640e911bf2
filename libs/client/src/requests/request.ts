/** The JSON body of a successful response. */
export type Reply = Readonly<Record<string, unknown>>

export interface Attempt {
  readonly method: 'GET' | 'POST' | 'PATCH' | 'DELETE'
  /** The URL path, without a leading slash. */
  readonly path: string
  /** The request body as JSON. */
  readonly body: string | undefined
  /** The cluster executes requests with the same key only once. */
  readonly idempotencyKey: string | undefined
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
}
