import { requireSupportedNode, systemClock } from '@sluice/foundation'

// Before the modules below are loaded: an older Node cannot.
requireSupportedNode()
const { createLogger, openTracing, runService } = await import('@sluice/service')
const { readLoadBalancerConfig, startLoadBalancer } = await import('@sluice/load-balancer')

const logger = createLogger({ component: 'load-balancer', level: process.env['SLUICE_LOG_LEVEL'] ?? 'info' })
await runService(
  async () =>
    startLoadBalancer(
      readLoadBalancerConfig(process.env),
      logger,
      systemClock,
      await openTracing(process.env, { component: 'load-balancer', logger }),
    ),
  logger,
)
