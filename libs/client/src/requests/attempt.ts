import { type Dispatcher, request } from 'undici'
import { parseHttpDate, parseRetryAfter } from '../retry-after.js'
import { SluiceError } from '../sluice-error.js'
import type { Reply, Attempt } from './request.js'
import type { ClusterAddress } from './cluster-address.js'
import { ConnectError } from './connector.js'
import { connectionLost, parseReply, replyOf } from './response.js'

/** The longest timer in Node.js. */
const RETRY_AFTER_MS_MAX = 2 ** 31 - 1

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
    throw error instanceof ConnectError ? notConnected(base, error) : connectionLost(base, error)
  }
}

/** undici never moves a request that it has begun to write to another connection, so this one was not sent. */
function notConnected(base: string, error: ConnectError): SluiceError {
  return new SluiceError('UNREACHABLE', `${base} cannot be reached: ${error.message}`, {
    retriable: !error.isPermanent,
    outcome: 'no',
    cause: error.cause ?? error,
  })
}

/** Returns 0 without a valid Retry-After header. A date counts from the response's own, because the clocks may differ. */
function retryAfterMsOf({ 'retry-after': header, date }: Dispatcher.ResponseData['headers']): number {
  if (typeof header !== 'string') return 0
  const now = Date.now()
  const ms = parseRetryAfter(header, parseHttpDate(String(date), now) || now)
  return Number.isNaN(ms) ? 0 : Math.min(Math.ceil(ms), RETRY_AFTER_MS_MAX)
}
