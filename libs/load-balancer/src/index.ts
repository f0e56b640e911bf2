import { systemClock } from '@sluice/foundation'
import { openTracing, type StartService } from '@sluice/service'
import { readLoadBalancerConfig } from './config.js'
import { startLoadBalancer } from './load-balancer.js'

export const startService: StartService = async ({ env, logger }) => {
  const config = readLoadBalancerConfig(env)
  const tracing = await openTracing(env, { component: 'load-balancer', logger })
  return startLoadBalancer(config, logger, systemClock, tracing)
}
