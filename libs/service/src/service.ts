import { messageOf } from '@sluice/foundation'
import type { Logger } from 'pino'
import { ConfigError } from './env-reader.js'

export interface Service {
  /** Rejects new requests, finishes those in flight, and closes all resources. It may be called more than once. */
  stop(): Promise<void>
  /** True while `stop` serves requests that would otherwise be lost. The service bounds that time itself. */
  readonly isDraining?: boolean
  /** Resolves with the error when the service has failed and must be stopped. */
  readonly failed?: Promise<Error>
}

export interface ServiceContext {
  readonly env: NodeJS.ProcessEnv
  readonly logger: Logger
  /** Cancels the start. */
  readonly signal: AbortSignal
}

/** Starts a broker, a manager or a load balancer, either in its own process or in one shared with the others. */
export type StartService = (context: ServiceContext) => Promise<Service>

export function logStartFailure(logger: Logger, err: unknown): void {
  if (err instanceof ConfigError) logger.fatal({ mistakes: err.mistakes }, err.message)
  else logger.fatal({ err }, `cannot start: ${messageOf(err)}`)
}
