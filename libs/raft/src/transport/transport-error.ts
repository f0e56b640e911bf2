import type { Rejection } from './rejection.js'

export type TransportErrorCode =
  /** There is currently no connection to the peer. */
  | 'NOT_CONNECTED'
  /** A send queue is full or the limit of in-flight requests is reached, on this side or on the peer. */
  | 'OVERLOADED'
  | 'TIMEOUT'
  /** The connection broke, or was silent for too long. */
  | 'CONNECTION_LOST'
  /** The local transport or connection was closed. */
  | 'CLOSED'
  /** The peer's request handler failed. */
  | 'REMOTE'
  /** The received data is not a valid frame or handshake message, or was corrupted in transit. */
  | 'MALFORMED'
  /** One side rejected the connection. */
  | 'REFUSED'
  | 'CONNECT_FAILED'
  | 'BIND_FAILED'
  | 'TOO_LARGE'
  | 'INVALID_OPTION'

/** 'no' means that the peer certainly did not process the request. 'unknown' means that it may have. */
export type TransportOutcome = 'no' | 'unknown'

/** A network or peer failure. Callers should branch on `code` and `outcome`, never on the message. */
export class TransportError extends Error {
  override readonly name: string = 'TransportError'
  readonly code: TransportErrorCode
  readonly outcome: TransportOutcome

  constructor(
    code: TransportErrorCode,
    message: string,
    options: { readonly outcome?: TransportOutcome; readonly cause?: unknown } = {},
  ) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.outcome = options.outcome ?? 'no'
  }
}

/** One side rejected the connection, and sent the reason to the other. */
export class RefusedError extends TransportError {
  override readonly name = 'RefusedError'
  readonly refusal: Rejection
  /** The side that rejected the connection. */
  readonly by: 'self' | 'peer'

  constructor(rejection: Rejection, by: 'self' | 'peer') {
    super(
      'REFUSED',
      `${by === 'self' ? 'rejected the connection' : 'the peer rejected the connection'} (${rejection.code}): ${rejection.message}`,
    )
    this.refusal = rejection
    this.by = by
  }
}

/** An error that the peer's request handler threw. */
export class RemoteError extends TransportError {
  override readonly name = 'RemoteError'
  /** The `code` of the original error, or an empty string if it had none. */
  readonly remoteCode: string

  constructor(message: string, remote: { readonly code: string; readonly outcome: TransportOutcome }) {
    super('REMOTE', message, { outcome: remote.outcome })
    this.remoteCode = remote.code
  }
}

export function malformed(message: string, cause?: unknown): TransportError {
  return new TransportError('MALFORMED', message, { outcome: 'unknown', cause })
}
