import { openTracing, type StartService } from '@sluice/service'
import { Broker } from './broker.js'
import { readBrokerConfig } from './config.js'

/** Distinct from a start that failed: the disk failed, or an invariant broke, while serving. */
const EXIT_FATAL = 70

/** A broker that cannot continue ends its process, and with it every other service in that process. */
export const startService: StartService = async ({ env, logger, signal }) => {
  const config = readBrokerConfig(env)
  const tracing = await openTracing(env, { component: 'broker', logger })
  const onFatal = (err: Error): void => {
    logger.fatal({ err }, 'this broker cannot go on; it ends without acknowledging anything more')
    process.exit(EXIT_FATAL)
  }
  return Broker.start(config, logger, { onFatal, tracing }, signal)
}
