import { addressText, type ClusterClient, type NodeCalls } from '@sluice/broker-client'
import { CLUSTER_PROTOCOL } from '@sluice/contracts'
import { type BrokerId, BrokerError, toBrokerId } from '@sluice/domain'
import { type Clock, delay } from '@sluice/foundation'
import { type BrokerInfo, type FeatureRange, supports } from '@sluice/metadata'
import { METADATA_TIMEOUT_MS } from '../produce/metadata-timeout.js'

const JOIN_TRIES_MAX = 5
const JOIN_RETRY_MS = 100

export class BrokerAdmission {
  readonly #cluster: Pick<ClusterClient, 'metadata' | 'node'>
  readonly #clock: Clock

  constructor(parts: { readonly cluster: Pick<ClusterClient, 'metadata' | 'node'>; readonly clock: Clock }) {
    this.#cluster = parts.cluster
    this.#clock = parts.clock
  }

  /**
   * Adds the broker process at an address to the cluster. A retry after a partial failure resumes where the first
   * attempt stopped.
   * @throws BrokerError BROKER_UNREACHABLE, BROKER_REFUSED or BROKER_EXISTS if nothing was changed
   */
  async add(address: { readonly host: string; readonly port: number }, by: string): Promise<BrokerId> {
    const node = this.#cluster.node(address)
    try {
      return await this.#addNode(node, address, by)
    } catch (error) {
      throw aboutPort(error)
    } finally {
      await node.close()
    }
  }

  async #addNode(
    node: NodeCalls,
    address: { readonly host: string; readonly port: number },
    by: string,
  ): Promise<BrokerId> {
    const { metadata } = this.#cluster
    const { clusterId, nodeUuid, brokerId: knownAs, state, protocol, features } = await node.info()
    await metadata.refresh()
    const own = metadata.state.clusterId
    if (clusterId !== '' && clusterId !== own)
      throw new BrokerError('BROKER_REFUSED', `${addressText(address)} belongs to cluster ${clusterId}`, {
        component: 'broker',
        outcome: 'no',
      })
    if (protocol !== CLUSTER_PROTOCOL)
      throw new BrokerError(
        'BROKER_REFUSED',
        `${addressText(address)} uses version ${protocol} of the broker protocol, but this cluster uses version ${CLUSTER_PROTOCOL}`,
        { component: 'broker', outcome: 'no' },
      )
    const member = this.#member(nodeUuid) ?? this.#bootstrapMember(knownAs, clusterId)
    // A removed broker cannot rejoin, because its log and votes belong to a membership that has ended permanently.
    if (member === undefined && clusterId !== '')
      throw new BrokerError(
        'BROKER_REFUSED',
        `${addressText(address)} was broker ${knownAs} of this cluster and was removed: restart it with an empty data directory`,
        { component: 'broker', outcome: 'no' },
      )
    if (member !== undefined && state === 'serving')
      throw new BrokerError('BROKER_EXISTS', `${addressText(address)} is already broker ${member.id}`, {
        outcome: 'no',
      })
    const { featureLevel } = metadata.state.settings
    if (!supports(features, featureLevel))
      throw new BrokerError(
        'UNSUPPORTED_VERSION',
        `${addressText(address)} supports feature levels ${features.min} to ${features.max}, but the cluster is at ${featureLevel}: run a version that supports that level`,
        { component: 'broker', field: 'port', outcome: 'no' },
      )
    const brokerId = member?.id ?? (await this.#propose({ ...address, uuid: nodeUuid, features, by }))
    await this.#join(node, { clusterId: own, brokerId })
    return brokerId
  }

  async #propose(broker: {
    readonly host: string
    readonly port: number
    readonly uuid: string
    readonly features: FeatureRange
    readonly by: string
  }): Promise<BrokerId> {
    const { metadata } = this.#cluster
    try {
      const result = await metadata.propose(
        { kind: 'add-broker', at: this.#clock.now(), ...broker },
        { timeoutMs: METADATA_TIMEOUT_MS, retriable: true },
      )
      return toBrokerId(result['brokerId'])
    } catch (error) {
      // The broker was added by an earlier attempt, or by a concurrent request.
      if (!(error instanceof BrokerError) || error.code !== 'BROKER_EXISTS') throw error
      await metadata.refresh()
      const member = this.#member(broker.uuid)
      if (member === undefined) throw error
      return member.id
    }
  }

  async #join(
    node: NodeCalls,
    seat: { readonly clusterId: string; readonly brokerId: BrokerId },
  ): Promise<void> {
    const brokers = Array.from(this.#cluster.metadata.state.brokers(), ({ id, host, port }) => ({
      id,
      host,
      port,
    }))
    for (let attempt = 1; ; attempt++) {
      try {
        await node.join({ ...seat, brokers })
        return
      } catch (error) {
        const isWorthIt = !(error instanceof BrokerError) || error.retriable
        if (attempt === JOIN_TRIES_MAX || !isWorthIt) throw notJoined(error, seat.brokerId)
        await delay(JOIN_RETRY_MS * attempt)
      }
    }
  }

  /** Finds a bootstrap member that has not yet registered its directory's UUID. */
  #bootstrapMember(brokerId: number | null, clusterId: string): BrokerInfo | undefined {
    const broker =
      brokerId === null || clusterId === '' ? undefined : this.#cluster.metadata.state.broker(brokerId)
    return broker?.uuid === '' ? broker : undefined
  }

  #member(uuid: string): BrokerInfo | undefined {
    for (const broker of this.#cluster.metadata.state.brokers()) if (broker.uuid === uuid) return broker
    return undefined
  }
}

/**
 * Returns the error for a broker that is already in the metadata but has not joined, so that the caller knows to retry.
 */
function notJoined(error: unknown, brokerId: BrokerId): unknown {
  if (!(error instanceof BrokerError)) return error
  return new BrokerError(
    error.code,
    `broker ${brokerId} was added but has not joined yet; retry the request to finish: ${error.message}`,
    { component: error.component, outcome: 'unknown', cause: error },
  )
}

function aboutPort(error: unknown): unknown {
  if (!(error instanceof BrokerError) || !error.code.startsWith('BROKER_')) return error
  const { component, outcome } = error
  return new BrokerError(error.code, error.message, { component, outcome, field: 'port', cause: error })
}
