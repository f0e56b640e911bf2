import { once } from 'node:events'
import {
  createLogger,
  logStartFailure,
  type Service,
  type StartService,
  tuneV8,
  watchStalls,
} from '@sluice/service'
import type { Launcher } from './launcher.js'
import type { ProcessPlan } from './process-plan.js'
import { HOSTED_DEFAULTS, limitHeapGrowth } from './process-settings.js'

/** The imports are lazy, because only `sluice start --single` needs them. */
const SERVICES: Readonly<
  Record<ProcessPlan['kind'], () => Promise<{ readonly startService: StartService }>>
> = {
  broker: () => import('@sluice/broker'),
  'write-manager': () => import('@sluice/write-manager'),
  'read-manager': () => import('@sluice/read-manager'),
  'load-balancer': () => import('@sluice/load-balancer'),
}

/** Health attributes the stalls of the shared process to its broker, so they belong in that log. */
let brokerLogger: ReturnType<typeof createLogger> | undefined

/**
 * Runs a service in this process, with the same settings and ports as a separate process would have. It cannot be
 * killed: `kill` only stops waiting for the service, and the caller must then exit.
 */
export const hostService: Launcher = (plan, onLine) => {
  const stopping = new AbortController()
  const killed = Promise.withResolvers<string>()
  let isStarted = false
  const events = { onLine: (text: string) => onLine(text, false), onStarted: () => void (isStarted = true) }
  return {
    pid: process.pid,
    ended: Promise.race([run(plan, events, stopping.signal), killed.promise]),
    mayListen: () => isStarted,
    terminate: () => stopping.abort(new Error('stopping')),
    kill: () => killed.resolve('was abandoned'),
  }
}

async function run(
  { kind, env }: ProcessPlan,
  { onLine, onStarted }: { readonly onLine: (text: string) => void; readonly onStarted: () => void },
  signal: AbortSignal,
): Promise<string> {
  const logger = createLogger({
    component: kind,
    level: env['SLUICE_LOG_LEVEL'] ?? 'info',
    destination: { write: (line) => onLine(line.trimEnd()) },
  })
  const terminated = once(signal, 'abort').then(() => undefined)
  let service: Service
  try {
    const { startService } = await SERVICES[kind]()
    service = await startService({ env: { ...HOSTED_DEFAULTS, ...env }, logger, signal })
  } catch (err) {
    if (!signal.aborted) logStartFailure(logger, err)
    return 'cannot be started'
  }
  onStarted()
  // Node rejects the code cache of its own modules once a V8 flag has changed, so this follows the start.
  if (kind === 'broker') {
    limitHeapGrowth({ env, logger })
    tuneV8({ env, logger })
  }
  if (kind === 'broker') brokerLogger = logger
  // The load balancer starts last, so no service's start counts as a stall.
  const unwatch = kind === 'load-balancer' ? watchStalls(brokerLogger ?? logger) : undefined
  const failure = await Promise.race([terminated, service.failed ?? terminated])
  unwatch?.()
  if (failure === undefined) logger.info('stopping')
  else logger.fatal({ err: failure }, `cannot continue: ${failure.message}`)
  await service.stop().catch((err: unknown) => logger.error({ err }, 'stopping failed'))
  return failure === undefined ? 'stopped' : 'failed'
}
