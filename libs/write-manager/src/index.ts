import { systemRandom, systemClock } from '@sluice/foundation'
import { checkSecretIsChosen, openTracing, type StartService } from '@sluice/service'
import { startWriteManager } from './app.js'
import { readWriteManagerConfig } from './config.js'

export const startService: StartService = async ({ env, logger, signal }) => {
  const config = readWriteManagerConfig(env)
  checkSecretIsChosen(config.credentials)
  const tracing = await openTracing(env, { component: 'write-manager', logger })
  return startWriteManager(config, { clock: systemClock, random: systemRandom(), logger, tracing }, signal)
}
