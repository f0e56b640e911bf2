import { entropy, requireSupportedNode, systemClock } from '@sluice/foundation'

// Before the modules below are loaded: an older Node cannot.
requireSupportedNode()
const { createLogger, openTracing, runService } = await import('@sluice/service')
const { startReadManager, readReadManagerConfig } = await import('@sluice/read-manager')

const logger = createLogger({ component: 'read-manager', level: process.env['SLUICE_LOG_LEVEL'] ?? 'info' })

await runService(
  async (signal) =>
    startReadManager(
      readReadManagerConfig(process.env),
      {
        clock: systemClock,
        random: entropy(),
        logger,
        tracing: await openTracing(process.env, { component: 'read-manager', logger }),
      },
      signal,
    ),
  logger,
)
