import { SluiceError } from '../sluice-error.js'
import type { Reply } from './request.js'

/** Returns `undefined` unless the JSON is an object. */
export function parseReply(text: string): Reply | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? (value as Reply) : undefined
  } catch {
    return undefined
  }
}

/**
 * Returns the body of a successful response.
 * @param base the URL of the load balancer
 * @throws SluiceError the error that the response reports, or NOT_SLUICE
 */
export function replyOf(
  base: string,
  { status, retryAfterMs }: { readonly status: number; readonly retryAfterMs: number },
  response: Reply | undefined,
): Reply {
  if (response?.['status'] === 'success') return response
  if (response?.['status'] === 'failure' && typeof response['code'] === 'string') {
    const { code, message, retriable, outcome } = response
    throw new SluiceError(code, typeof message === 'string' ? message : code, {
      retriable: retriable === true,
      outcome: outcome === 'no' ? 'no' : 'unknown',
      retryAfterMs,
      response,
    })
  }
  if (status === 413)
    throw new SluiceError(
      'PAYLOAD_TOO_LARGE',
      `a proxy at ${base} rejected the request as too large (HTTP 413); raise its body size limit`,
      { retriable: false, outcome: 'no' },
    )
  throw new SluiceError(
    'NOT_SLUICE',
    `${base} returned HTTP ${status} with a body that is not a Sluice response`,
    {
      // Proxies return these statuses while their upstream server is starting or slow.
      retriable: status >= 500 || status === 408 || status === 429,
      outcome: 'unknown',
      retryAfterMs,
    },
  )
}

/** Returns the error for a connection that has failed after a request may have been sent over it. */
export function connectionLost(base: string, cause: unknown): SluiceError {
  return new SluiceError('UNREACHABLE', `${base} cannot be reached: ${reasonOf(cause)}`, {
    retriable: true,
    outcome: 'unknown',
    cause,
  })
}

export function reasonOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException
  // Node leaves the message empty when it tried several addresses of one host.
  return message === '' ? (code ?? String(error)) : message
}

/** Sets the outcome of an error to `unknown`, because an earlier attempt may have taken effect. */
export function inDoubt(error: SluiceError): SluiceError {
  if (error.outcome === 'unknown') return error
  const { code, message, retriable, retryAfterMs, response } = error
  const details = { retriable, outcome: 'unknown', retryAfterMs, response, cause: error } as const
  return new SluiceError(code, message, details)
}
