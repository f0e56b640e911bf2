import { type Dispatcher, request } from 'undici'
import { SluiceError } from '../sluice-error.js'
import type { Reply, Attempt } from './request.js'
import type { ClusterAddress } from './cluster-address.js'

/** Codes of errors that occur before a connection is established, so the request was not sent. */
const NOT_SENT = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
  'UND_ERR_CONNECT_TIMEOUT',
])

/**
 * Sends a request once, without retries.
 * @throws SluiceError, or the abort reason of `signal`
 */
export async function attempt(
  dispatcher: Dispatcher,
  { base, authorization }: ClusterAddress,
  { method, path, body, idempotencyKey, timeoutMs, signal }: Attempt,
): Promise<Reply> {
  signal?.throwIfAborted()
  try {
    const response = await request(base + path, {
      dispatcher,
      method,
      headers: {
        ...(body === undefined ? {} : { 'content-type': 'application/json' }),
        ...(authorization === undefined ? {} : { authorization }),
        ...(idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey }),
      },
      body: body ?? null,
      headersTimeout: timeoutMs,
      bodyTimeout: timeoutMs,
      signal: signal ?? null,
    })
    return responseOf(base, response, await response.body.text())
  } catch (error) {
    signal?.throwIfAborted()
    if (error instanceof SluiceError) throw error
    throw unreachable(base, error)
  }
}

function responseOf(
  base: string,
  { statusCode: status, headers }: Pick<Dispatcher.ResponseData, 'statusCode' | 'headers'>,
  text: string,
): Reply {
  const response = parse(text)
  if (response?.['status'] === 'success') return response
  if (response?.['status'] === 'failure' && typeof response['code'] === 'string') {
    const { code, message, retriable, outcome } = response
    throw new SluiceError(code, typeof message === 'string' ? message : code, {
      retriable: retriable === true,
      outcome: outcome === 'no' ? 'no' : 'unknown',
      retryAfterMs: retryAfterMsOf(headers),
      response,
    })
  }
  throw new SluiceError(
    'NOT_SLUICE',
    `${base} returned HTTP ${status} with a body that is not a Sluice response`,
    {
      // Proxies return these statuses while their upstream server is starting or slow.
      retriable: status >= 500 || status === 408 || status === 429,
      outcome: 'unknown',
      retryAfterMs: retryAfterMsOf(headers),
    },
  )
}

/** Returns the Retry-After header in milliseconds, or 0 if it is not a number of seconds. */
function retryAfterMsOf(headers: Dispatcher.ResponseData['headers']): number {
  const text = String(headers['retry-after'])
  return /^[0-9]{1,6}$/.test(text) ? Number(text) * 1000 : 0
}

function parse(text: string): Reply | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? (value as Reply) : undefined
  } catch {
    return undefined
  }
}

function unreachable(base: string, cause: unknown): SluiceError {
  const { code, message } = cause as NodeJS.ErrnoException
  // Node leaves the message empty when it tried several addresses of one host.
  const reason = message === '' ? (code ?? String(cause)) : message
  return new SluiceError('UNREACHABLE', `${base} cannot be reached: ${reason}`, {
    retriable: true,
    outcome: NOT_SENT.has(code ?? '') ? 'no' : 'unknown',
    cause,
  })
}
