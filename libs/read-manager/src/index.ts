import { entropy, systemClock } from '@sluice/foundation'
import { openTracing, type StartService } from '@sluice/service'
import { startReadManager } from './app.js'
import { readReadManagerConfig } from './config.js'

export const startService: StartService = async ({ env, logger, signal }) => {
  const config = readReadManagerConfig(env)
  const tracing = await openTracing(env, { component: 'read-manager', logger })
  return startReadManager(config, { clock: systemClock, random: entropy(), logger, tracing }, signal)
}
