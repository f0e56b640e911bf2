import { systemClock } from '@sluice/foundation'
import { checkSecretIsChosen, openTracing, type StartService } from '@sluice/service'
import { readLoadBalancerConfig } from './config.js'
import { startLoadBalancer } from './load-balancer.js'

export const startService: StartService = async ({ env, logger }) => {
  const config = readLoadBalancerConfig(env)
  checkSecretIsChosen(config.credentials)
  const tracing = await openTracing(env, { component: 'load-balancer', logger })
  return startLoadBalancer(config, logger, systemClock, tracing)
}
