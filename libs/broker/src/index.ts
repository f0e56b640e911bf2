import type { OpenStores } from '@sluice/persistence'
import { checkSecretIsChosen, openTracing, type Service, type ServiceContext } from '@sluice/service'
import { Broker } from './broker.js'
import { readBrokerConfig } from './config.js'

export { readCompression } from './config.js'
export { markRestored } from './joining/node-identity.js'
export { hasTransactions } from './backup/backed-up-transactions.js'
export type { BackupContents } from './backup/restored-partition.js'
export { restoreBroker } from './restore-broker.js'

/** Exit code for a disk failure or broken invariant while serving, as opposed to a failed start. */
const EXIT_FATAL = 70

/** What a simulation replaces. */
interface Substitutes {
  /** Defaults to PostgreSQL. */
  readonly openStores?: OpenStores
}

/** Starts a broker. A fatal error exits the process, including any other services that run in it. */
export async function startService(
  { env, logger, signal }: ServiceContext,
  { openStores }: Substitutes = {},
): Promise<Service & Pick<Broker, 'checkConsistency'>> {
  const config = readBrokerConfig(env)
  checkSecretIsChosen(config.credentials)
  const tracing = await openTracing(env, { component: 'broker', logger })
  const onFatal = (err: Error): void => {
    logger.fatal({ err }, 'fatal error; the broker is exiting without acknowledging any more requests')
    process.exit(EXIT_FATAL)
  }
  return Broker.start(config, logger, { onFatal, tracing, openStores }, signal)
}
