import { entropy, requireSupportedNode, systemClock } from '@sluice/foundation'

// Before the modules below are loaded: an older Node cannot.
requireSupportedNode()
const { createLogger, openTracing, runService } = await import('@sluice/service')
const { startWriteManager, readWriteManagerConfig } = await import('@sluice/write-manager')

const logger = createLogger({ component: 'write-manager', level: process.env['SLUICE_LOG_LEVEL'] ?? 'info' })

await runService(
  async (signal) =>
    startWriteManager(
      readWriteManagerConfig(process.env),
      {
        clock: systemClock,
        random: entropy(),
        logger,
        tracing: await openTracing(process.env, { component: 'write-manager', logger }),
      },
      signal,
    ),
  logger,
)
