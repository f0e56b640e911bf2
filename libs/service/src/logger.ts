import { type DestinationStream, type Logger, pino } from 'pino'
import { type EnvReader, findChoice } from './env-reader.js'

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const

/**
 * Creates a logger of JSON lines, by default on standard output. An unknown level means `info`; `checkLogLevel` rejects
 * it.
 */
export function createLogger(options: {
  readonly component: string
  readonly level: string
  readonly destination?: DestinationStream | undefined
}): Logger {
  const level = findChoice(options.level, LEVELS) ?? 'info'
  return pino(
    { level, base: { component: options.component }, timestamp: pino.stdTimeFunctions.isoTime },
    options.destination,
  )
}

/**
 * Validates SLUICE_LOG_LEVEL. The logger cannot do so, because it has to exist before configuration errors are
 * reported.
 */
export function checkLogLevel(reader: EnvReader): void {
  reader.choice('SLUICE_LOG_LEVEL', LEVELS, 'info')
}
