import { RpcError } from './rpc-error.js'

const NO_ROUTE = new Set(['EHOSTUNREACH', 'ENETUNREACH', 'EHOSTDOWN', 'ENETDOWN', 'ETIMEDOUT'])

/** A connection or a connection attempt has received nothing from the peer in time. */
export class SilenceError extends RpcError {
  constructor(message: string) {
    super('CONNECTION_LOST', message, { outcome: 'unknown' })
  }
}

/** Returns true if a connection failed without any sign of life from the peer's machine. */
export function isSilence(error: unknown): boolean {
  return (
    error instanceof SilenceError || NO_ROUTE.has((error as NodeJS.ErrnoException | undefined)?.code ?? '')
  )
}
