import { requireSupportedNode } from '@sluice/foundation'

// Before the modules below are loaded: an older Node cannot.
requireSupportedNode()
const { createLogger, openTracing, runService } = await import('@sluice/service')
const { Broker, readBrokerConfig } = await import('@sluice/broker')

const logger = createLogger({ component: 'broker', level: process.env['SLUICE_LOG_LEVEL'] ?? 'info' })

/** Distinct from a start that failed: the disk failed, or an invariant broke, while serving. */
const EXIT_FATAL = 70

await runService(
  async (signal) =>
    Broker.start(
      readBrokerConfig(process.env),
      logger,
      {
        onFatal: (err) => {
          logger.fatal({ err }, 'this broker cannot go on; it ends without acknowledging anything more')
          process.exit(EXIT_FATAL)
        },
        tracing: await openTracing(process.env, { component: 'broker', logger }),
      },
      signal,
    ),
  logger,
)
