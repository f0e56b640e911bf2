/** The JSON body of a successful response. */
export type Reply = Readonly<Record<string, unknown>>

/** A request body whose message values follow the JSON as raw bytes. The JSON has their lengths in their place. */
export interface BinaryBody {
  readonly json: string
  /** The values in order. A string is sent as UTF-8, and must be well formed. */
  readonly values: readonly (string | Uint8Array)[]
  readonly valuesBytes: number
}

export interface RequestBody {
  json(): string
  binary(): BinaryBody
}

export function jsonBody(fields: object): RequestBody {
  return textBody(JSON.stringify(fields))
}

export function textBody(json: string): RequestBody {
  return { json: () => json, binary: () => ({ json, values: [], valuesBytes: 0 }) }
}

export interface Attempt {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
  /** The URL path, without a leading slash. */
  readonly path: string
  readonly body: RequestBody | undefined
  /** The cluster executes requests with the same key only once. */
  readonly idempotencyKey: string | undefined
  /** True if a request with the same idempotency key may have been sent before. */
  readonly isRetry: boolean
  readonly timeoutMs: number
  /** The monotonic time until which an address that accepts connections, but does not respond, counts as busy instead of frozen. */
  readonly busyUntil?: number
  readonly signal: AbortSignal | undefined
}
