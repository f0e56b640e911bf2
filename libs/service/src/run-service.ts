import { tuneV8 } from './v8-settings.js'
import { createLogger } from './logger.js'
import { logStartFailure, type Service, type StartService } from './service.js'
import { checkSettingNames } from './setting-names.js'
import { watchStalls } from './stalls/stall-watch.js'
import { startStopDeadline, STOP_DEADLINE_MS } from './stop-deadline.js'

/**
 * Runs a service as a process. It stops the service on SIGTERM or SIGINT, or when the parent process exits, and then
 * exits with status 0. A failed start or stop, or an unhandled error, exits with status 1.
 */
export async function runService(component: string, start: StartService): Promise<void> {
  const { env } = process
  const logger = createLogger({ component, level: env['SLUICE_LOG_LEVEL'] ?? 'info' })
  const starting = new AbortController()
  let service: Service | undefined
  const state = { stopping: false }
  const end = (code: number): void => {
    logger.flush()
    process.exit(code)
  }
  const stop = (why: string): void => {
    if (state.stopping) return
    state.stopping = true
    logger.info({ why }, 'stopping')
    starting.abort(new Error(`stopped by ${why}`))
    startStopDeadline(service, () => {
      logger.error({ deadlineMs: STOP_DEADLINE_MS }, 'shutdown timed out')
      end(1)
    })
    if (service === undefined) return
    service.stop().then(
      () => end(0),
      (err: unknown) => {
        logger.error({ err }, 'shutdown failed')
        end(1)
      },
    )
  }
  process.once('SIGTERM', () => stop('SIGTERM'))
  process.once('SIGINT', () => stop('SIGINT'))
  process.once('disconnect', () => stop('the end of its parent'))
  // The parent may have exited before this module was loaded. A process without an IPC channel lacks the property.
  if ('connected' in process && !process.connected) stop('the end of its parent')
  process.on('uncaughtException', (err) => {
    logger.fatal({ err }, 'uncaught exception')
    end(1)
  })
  process.on('unhandledRejection', (err) => {
    logger.fatal({ err }, 'unhandled promise rejection')
    end(1)
  })
  try {
    checkSettingNames(env)
    service = await start({ env, logger, signal: starting.signal })
  } catch (err) {
    if (state.stopping) end(0)
    logStartFailure(logger, err)
    end(1)
  }
  tuneV8({ env, logger })
  watchStalls(logger)
  void service?.failed?.then((err) => {
    logger.fatal({ err }, `cannot continue: ${err.message}`)
    end(1)
  })
  // A stop signal arrived during startup.
  if (state.stopping)
    await service?.stop().then(
      () => end(0),
      () => end(1),
    )
}
