import { type DestinationStream, type Logger, pino } from 'pino'
import { type EnvReader, findChoice } from './env-reader.js'

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const

/** JSON lines, by default on standard output. An unknown level means `info`; `checkLogLevel` refuses it. */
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

/** The logger is there before the configuration is read, whose mistakes it tells. An unknown level is one of them. */
export function checkLogLevel(reader: EnvReader): void {
  reader.choice('SLUICE_LOG_LEVEL', LEVELS, 'info')
}
