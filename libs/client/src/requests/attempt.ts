import { type Dispatcher, request } from 'undici'
import { SluiceError } from '../sluice-error.js'
import type { Reply, Attempt } from './request.js'
import type { ClusterAddress } from './cluster-address.js'
import { parseReply, replyOf, unreachable } from './response.js'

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
 * Sends a request once over HTTP, without retries.
 * @param onHeaders called with the headers of the response
 * @throws SluiceError, or the abort reason of `signal`
 */
export async function attempt(
  dispatcher: Dispatcher,
  { base, authorization }: ClusterAddress,
  { method, path, body, idempotencyKey, timeoutMs, signal }: Attempt,
  onHeaders: (headers: Dispatcher.ResponseData['headers']) => void,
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
      body: body?.json() ?? null,
      headersTimeout: timeoutMs,
      bodyTimeout: timeoutMs,
      signal: signal ?? null,
    })
    const { statusCode: status, headers } = response
    onHeaders(headers)
    const reply = parseReply(await response.body.text())
    return replyOf(base, { status, retryAfterMs: retryAfterMsOf(headers) }, reply)
  } catch (error) {
    signal?.throwIfAborted()
    if (error instanceof SluiceError) throw error
    throw unreachable(
      base,
      error,
      NOT_SENT.has((error as NodeJS.ErrnoException).code ?? '') ? 'no' : 'unknown',
    )
  }
}

/** Returns the Retry-After header in milliseconds, or 0 if it is not a number of seconds. */
function retryAfterMsOf(headers: Dispatcher.ResponseData['headers']): number {
  const text = String(headers['retry-after'])
  return /^[0-9]{1,6}$/.test(text) ? Number(text) * 1000 : 0
}
