import { callRpc, type ConnectedManager, RPC } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION } from '@sluice/foundation'
import {
  FIRST_FEATURES,
  firstVersionOf,
  type MetadataState,
  RUNNING_LEVELS,
  supports,
  versionSupports,
} from '@sluice/metadata'
import type { RpcLink, RpcPeer } from '@sluice/rpc'
import type { Logger } from 'pino'

const TIMEOUT_MS = 2000
const NAMED_MAX = 10

interface ManagerVersionsParts {
  /** Returns the processes that are connected to this broker. */
  readonly callers: () => readonly RpcPeer[]
  readonly peers: { link(brokerId: number): RpcLink | undefined }
  readonly logger: Logger
}

/**
 * Keeps the feature level within what the running managers support. Managers are not in the metadata, but each one is
 * always connected to a broker, and has sent its version in the handshake.
 */
export class ManagerVersions {
  readonly #parts: ManagerVersionsParts

  constructor(parts: ManagerVersionsParts) {
    this.#parts = parts
  }

  connected(): readonly ConnectedManager[] {
    return this.#parts
      .callers()
      .filter(({ role }) => role === 'manager')
      .map(({ nodeId, remoteAddress, build }) => ({ id: nodeId, host: remoteAddress, version: build }))
  }

  /** @throws BrokerError UNSUPPORTED_VERSION if a manager that is connected to any broker is too old for the level */
  async checkRaise(state: MetadataState, level: number): Promise<void> {
    const brokers = state.brokers()
    // The command itself does nothing, or names the broker to upgrade.
    if (level <= state.settings.featureLevel) return
    if (!brokers.every(({ features = FIRST_FEATURES }) => supports(features, level))) return
    const elsewhere = await Promise.all(brokers.map(({ id }) => this.#connectedTo(id)))
    const older = [this.connected(), ...elsewhere]
      .flat()
      .filter(({ version }) => !versionSupports(version, level))
    const names = [...new Set(older.map(describe))].sort()
    if (names.length === 0) return
    const others = names.length > NAMED_MAX ? `, and ${names.length - NAMED_MAX} more are too old` : ''
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `feature level ${level} needs managers of version ${firstVersionOf(level)} or later, but ${names.slice(0, NAMED_MAX).join(', ')}${others}: upgrade or stop ${names.length === 1 ? 'it' : 'them'} first`,
      { field: 'feature_level', outcome: 'no' },
    )
  }

  /** A broker that is down does not prevent the raise. `outdatedManager` later rejects any manager that only it knows. */
  async #connectedTo(brokerId: number): Promise<readonly ConnectedManager[]> {
    const link = this.#parts.peers.link(brokerId)
    if (link?.connected !== true) return []
    try {
      return await callRpc(link, RPC.CONNECTED_MANAGERS, undefined, { timeoutMs: TIMEOUT_MS })
    } catch (err) {
      this.#parts.logger.warn(
        { err, peer: brokerId },
        'could not ask a broker for the versions of its managers',
      )
      return []
    }
  }
}

/** Returns the reason to reject a manager that is too old, and that was stopped or disconnected during the raise. */
export function outdatedManager(
  { role, nodeId, remoteAddress, build }: RpcPeer,
  savedLevel: number,
): string | undefined {
  if (build === BUILD_VERSION || role !== 'manager') return undefined
  const level = Math.max(savedLevel, RUNNING_LEVELS.min)
  if (versionSupports(build, level)) return undefined
  const manager = describe({ id: nodeId, host: remoteAddress, version: build })
  return `the cluster is at feature level ${level}, but ${manager}: upgrade it to version ${firstVersionOf(level)} or later`
}

function describe({ id, host, version }: ConnectedManager): string {
  return `manager "${id}" on ${host} runs version ${version === '' ? firstVersionOf(1) : version}`
}
