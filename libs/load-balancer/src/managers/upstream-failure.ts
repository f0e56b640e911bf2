import type { ErrorCode } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import { errors } from 'undici'

/**
 * The ways in which a request to a manager can fail:
 *
 * - `refused`: the request was not sent, or the manager did not process it; a retry is always safe
 * - `lost`: the connection failed after the request was sent
 * - `empty`: the manager closed the connection without responding, or sent an empty body
 * - `broken`: the response was truncated or malformed
 * - `too-large`: the response exceeded the load balancer's size limit
 * - `time-out`: the complete response did not arrive in time
 * - `unsendable`: the request is not valid HTTP, so it cannot be sent to any manager
 */
export type UpstreamFailureKind =
  | 'refused'
  | 'lost'
  | 'empty'
  | 'broken'
  | 'too-large'
  | 'time-out'
  | 'unsendable'

export interface UpstreamFailure {
  readonly kind: UpstreamFailureKind
  readonly address: string
  /** Completes the sentence "write-manager at host:port …". */
  readonly reason: string
  /** True if a burst of connections can cause the failure, although the manager is alive. */
  readonly mayBeCongestion?: boolean
}

/** The outcome is `no` only if the manager certainly did not process the request. */
export const FAILURES = {
  refused: { code: 'MANAGER_UNAVAILABLE', outcome: 'no' },
  lost: { code: 'CONNECTION_LOST', outcome: 'unknown' },
  empty: { code: 'BAD_UPSTREAM_ANSWER', outcome: 'unknown' },
  broken: { code: 'BAD_UPSTREAM_ANSWER', outcome: 'unknown' },
  'too-large': { code: 'BAD_UPSTREAM_ANSWER', outcome: 'unknown' },
  'time-out': { code: 'TIMEOUT', outcome: 'unknown' },
  unsendable: { code: 'INVALID_REQUEST', outcome: 'no' },
} as const satisfies Record<UpstreamFailureKind, { code: ErrorCode; outcome: 'no' | 'unknown' }>

/** The manager's listen backlog is full, or this process has no free file descriptor or port. */
const CONGESTION_CODES: ReadonlySet<unknown> = new Set([
  'UND_ERR_CONNECT_TIMEOUT',
  'EMFILE',
  'ENFILE',
  'EADDRNOTAVAIL',
])

export interface AttemptProgress {
  /** True if the request may have reached the manager. */
  readonly sent: boolean
  /** True if the response headers have arrived. */
  readonly responded: boolean
}

export function classify(error: unknown, address: string, progress: AttemptProgress): UpstreamFailure {
  const message = messageOf(error)
  if (error instanceof errors.InvalidArgumentError || error instanceof errors.NotSupportedError) {
    return {
      kind: 'unsendable',
      address,
      reason: `did not receive the request, which is not valid HTTP: ${message}`,
    }
  }
  if (!progress.sent) {
    const mayBeCongestion = CONGESTION_CODES.has((error as { readonly code?: unknown }).code)
    return {
      kind: 'refused',
      address,
      reason: `cannot be reached (connection error: ${message})`,
      mayBeCongestion,
    }
  }
  if (error instanceof errors.HTTPParserError || error instanceof errors.HeadersOverflowError) {
    return { kind: 'broken', address, reason: `sent a response that is not valid HTTP (${message})` }
  }
  if (error instanceof errors.ResponseExceededMaxSizeError) {
    return { kind: 'too-large', address, reason: `sent a response that exceeds the size limit (${message})` }
  }
  if (error instanceof errors.HeadersTimeoutError || error instanceof errors.BodyTimeoutError) {
    return { kind: 'time-out', address, reason: 'did not respond in time (timeout)' }
  }
  if (progress.responded) {
    return { kind: 'broken', address, reason: `sent a truncated response (connection error: ${message})` }
  }
  if (error instanceof errors.SocketError && message === 'other side closed') {
    return { kind: 'empty', address, reason: 'closed the connection without responding (empty response)' }
  }
  return {
    kind: 'lost',
    address,
    reason: `dropped the connection before responding (connection error: ${message})`,
  }
}
