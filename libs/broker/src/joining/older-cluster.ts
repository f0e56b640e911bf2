import type { NodeInfoResponse } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION, systemRandom } from '@sluice/foundation'
import { FEATURES, firstVersionOf, RUNNING_LEVELS, versionSupports } from '@sluice/metadata'
import type { Logger } from 'pino'
import { brokerIdentity } from '../broker-peers.js'
import type { BrokerConfig } from '../config.js'
import { askReachable } from './admission-check.js'
import type { NodeIdentity } from './node-identity.js'

/**
 * Rejects the start of a broker with data of an old feature level while an older version still runs its cluster at that
 * level. It runs before the storage is opened, so the older version can be started again. Safety does not depend on this
 * check, which misses an unreachable broker: see `LevelHold`.
 * @throws BrokerError UNSUPPORTED_VERSION, BROKER_FENCED
 */
export async function checkOlderClusterIsStopped(
  config: BrokerConfig,
  { clusterId, brokerId, isPlaced, featureLevel, brokers }: NodeIdentity,
  { logger, signal }: { readonly logger: Logger; readonly signal: AbortSignal },
): Promise<void> {
  if (!isPlaced || featureLevel >= RUNNING_LEVELS.min) return
  // A configured address overrides the stored one.
  const addresses = new Map([...brokers, ...config.bootstrap, ...config.peers].map((one) => [one.id, one]))
  addresses.delete(brokerId)
  const peers = await askReachable({
    brokerId,
    identity: brokerIdentity({ clusterId, brokerId, config }),
    others: [...addresses.values()],
    random: systemRandom(),
    logger,
    signal,
  })
  const older = peers.find(runsOldLevel)
  if (older === undefined) return
  const { min } = RUNNING_LEVELS
  throw new BrokerError(
    'UNSUPPORTED_VERSION',
    `broker ${older.brokerId} runs version ${older.version} at feature level ${older.featureLevel}, but version ${BUILD_VERSION} can only join a running cluster at level ${min} or higher: stop every broker and then start this version, or upgrade to ${firstVersionOf(min)} and raise the level to ${min} first; nothing was changed`,
    { component: 'broker', outcome: 'no' },
  )
}

/** A broker that reports level 0 has not learned its cluster's level yet. */
function runsOldLevel({ version = '', featureLevel = 0 }: NodeInfoResponse): boolean {
  return !versionSupports(version, FEATURES.max) && featureLevel > 0 && featureLevel < RUNNING_LEVELS.min
}
