import { messageOf } from '@sluice/foundation'
import type { Logger } from 'pino'
import { ConfigError } from './env-reader.js'

export interface Service {
  /** Rejects new work, drains, closes. May be called twice. */
  stop(): Promise<void>
  /** Resolves with the reason when the service finds that it must not continue. */
  readonly failed?: Promise<Error>
}

interface ServiceContext {
  /** The settings, named as environment variables. */
  readonly env: NodeJS.ProcessEnv
  readonly logger: Logger
  /** Cancels the start. */
  readonly signal: AbortSignal
}

/** Starts a broker, a manager or a load balancer: in a process of its own, or beside the others. */
export type StartService = (context: ServiceContext) => Promise<Service>

export function logStartFailure(logger: Logger, err: unknown): void {
  if (err instanceof ConfigError) logger.fatal({ mistakes: err.mistakes }, err.message)
  else logger.fatal({ err }, `cannot start: ${messageOf(err)}`)
}
