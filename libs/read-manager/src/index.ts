import { systemRandom, systemClock } from '@sluice/foundation'
import { checkSecretIsChosen, openTracing, type StartService } from '@sluice/service'
import { startReadManager } from './app.js'
import { readReadManagerConfig } from './config.js'

export const startService: StartService = async ({ env, logger, signal }) => {
  const config = readReadManagerConfig(env)
  checkSecretIsChosen(config.credentials)
  const tracing = await openTracing(env, { component: 'read-manager', logger })
  return startReadManager(config, { clock: systemClock, random: systemRandom(), logger, tracing }, signal)
}
