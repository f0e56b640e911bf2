import { once } from 'node:events'
import { connect } from 'node:net'
import { adminKeyStatement, type PeersView, type ReachResponse } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { BUILD_VERSION, delay, networkReason, systemClock } from '@sluice/foundation'
import { isLeaving } from '@sluice/metadata'
import { type createHttpService, isProofRequired } from '@sluice/service'
import type { BrokerConfig } from '../config.js'
import type { Membership } from '../membership.js'
import type { MetadataSource } from '../metadata/metadata-source.js'

const CONNECT_TIMEOUT_MS = 4000
/** Long enough for a leader election. */
const QUORUM_WAIT_MS = 4000
const QUORUM_RETRY_MS = 200

/** Adds the routes with which a machine checks, before it changes anything, that it can join the cluster. */
export function addPeerRoutes(
  app: ReturnType<typeof createHttpService>,
  config: BrokerConfig,
  membership: Membership,
): void {
  // Without authentication, any client could use /reach to scan the broker's network.
  if (!isProofRequired(config.credentials)) return
  app.get('/peers', async () => ({ status: 'success', ...(await peersOf(config, membership)) }))
  // The address is in the query, because the proof of the cluster secret does not cover a body.
  app.get('/reach', async ({ query }) => ({ status: 'success', ...(await reach(query)) }))
}

async function peersOf({ credentials, keys }: BrokerConfig, { member }: Membership): Promise<PeersView> {
  const source = member?.metadataSource
  if (source === undefined || source.state.clusterId === '')
    throw new BrokerError('NOT_LEADER', 'this broker is not part of a cluster yet', { outcome: 'no' })
  const hasQuorum = await canRefresh(source)
  const { state } = source
  return {
    cluster_id: state.clusterId,
    has_quorum: hasQuorum,
    version: BUILD_VERSION,
    feature_level: state.settings.featureLevel,
    ...(credentials.tls?.isMutual !== true && { calls_in_plaintext: true }),
    admin_key_proof: credentials.secrets.prove(adminKeyStatement(keys.adminKeyHash ?? '')),
    brokers: state.brokers().map((broker) => ({
      broker_id: broker.id,
      host: broker.host,
      port: broker.port,
      node_uuid: broker.uuid,
      is_leaving: isLeaving(broker),
    })),
  }
}

async function canRefresh(source: MetadataSource): Promise<boolean> {
  const timeout = systemClock.timeoutSignal(QUORUM_WAIT_MS)
  while (!timeout.aborted) {
    try {
      await source.refresh()
      return true
    } catch {
      await delay(QUORUM_RETRY_MS)
    }
  }
  return false
}

async function reach(query: unknown): Promise<ReachResponse> {
  const { host, port: portText } = query as { readonly host?: unknown; readonly port?: unknown }
  const port = Number(portText)
  if (typeof host !== 'string' || !/^[\w.:-]{1,253}$/.test(host))
    throw new BrokerError('INVALID_REQUEST', 'host must be a host name or an IP address', { field: 'host' })
  if (!Number.isInteger(port) || port < 1 || port > 65_535)
    throw new BrokerError('INVALID_REQUEST', 'port must be an integer from 1 to 65535', { field: 'port' })
  const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS })
  socket.once('timeout', () => socket.destroy(new Error(`no response within ${CONNECT_TIMEOUT_MS} ms`)))
  try {
    await once(socket, 'connect')
    return { failure: null }
  } catch (error) {
    return { failure: networkReason(error) }
  } finally {
    socket.destroy()
  }
}
