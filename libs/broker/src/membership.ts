import { CLUSTER_PROTOCOL, type NodeInfoResponse, type NodeJoinCall } from '@sluice/contracts'
import { BrokerError, toBrokerId } from '@sluice/domain'
import { BUILD_VERSION, type Closers, systemRandom } from '@sluice/foundation'
import { RUNNING_LEVELS } from '@sluice/metadata'
import type { ClockSync, Metrics } from '@sluice/service'
import type { Logger } from 'pino'
import { type BrokerAddress, toBrokerAddress } from './broker-address.js'
import { brokerIdentity } from './broker-peers.js'
import { ClusterMember } from './cluster-member.js'
import type { BrokerConfig } from './config.js'
import { checkAdmission } from './joining/admission-check.js'
import { agreeOnBootstrapMembers } from './joining/bootstrap.js'
import type { IdentityFile } from './joining/identity-file.js'
import type { MemberParts } from './member-parts.js'
import type { Storage } from './storage.js'

interface MembershipParts {
  readonly config: BrokerConfig
  readonly identity: IdentityFile
  readonly storage: Storage
  /** Known only once the broker is listening. */
  readonly port: () => number
  readonly callers: MemberParts['callers']
  readonly time: ClockSync
  readonly metrics: Metrics
  readonly closers: Closers
  readonly logger: Logger
  /** Aborted when the broker is stopping. */
  readonly signal: AbortSignal
  readonly onFatal: (error: Error) => void
}

/** Makes a broker a cluster member: when it forms a new cluster, after a restart, or when a write manager adds it. */
export class Membership {
  readonly #parts: MembershipParts
  #member: ClusterMember | undefined
  #joining: Promise<void> | undefined

  constructor(parts: MembershipParts) {
    this.#parts = parts
  }

  get member(): ClusterMember | undefined {
    return this.#member
  }

  /** True, or the reason why the broker is not ready. */
  get ready(): true | string {
    if (this.#member !== undefined) return this.#member.ready
    return this.#parts.identity.current.clusterId === ''
      ? 'this broker is waiting to be added to a cluster'
      : 'this broker is waiting for every bootstrap member to respond'
  }

  get info(): NodeInfoResponse {
    const { current, savedLevel } = this.#parts.identity
    const { clusterId, nodeUuid, brokerId, isPlaced, bootstrapMembers, since, restore } = current
    return {
      clusterId,
      nodeUuid,
      brokerId: brokerId === 0 ? null : brokerId,
      isPlaced,
      founders: bootstrapMembers,
      ...(restore && { restoreDigest: restore.digest }),
      state: this.#member === undefined ? 'waiting' : 'serving',
      protocol: CLUSTER_PROTOCOL,
      groups: this.#member?.partitions.replicas.size ?? 0,
      // An older cluster below these levels then rejects a request to add this broker.
      features: RUNNING_LEVELS,
      version: BUILD_VERSION,
      featureLevel: savedLevel,
      since,
    }
  }

  /**
   * Joins the cluster named in node.json or the configuration. If neither names a cluster, the broker waits to be added
   * to one.
   */
  async start(): Promise<void> {
    const { identity, port, logger } = this.#parts
    if (identity.current.clusterId === '') {
      logger.info({ port: port() }, 'waiting to be added to a cluster: POST /broker')
      return
    }
    await this.#checkAdmission()
    await this.#startMember()
  }

  /**
   * The request is idempotent.
   * @throws BrokerError INVALID_REQUEST, BROKER_REFUSED
   */
  async join({ clusterId, brokerId, brokers }: NodeJoinCall): Promise<void> {
    const id = toBrokerId(brokerId)
    const { identity } = this.#parts
    const { current } = identity
    if (current.clusterId === clusterId && current.brokerId === id) return
    if (current.clusterId !== '' || this.#joining !== undefined)
      throw new BrokerError('BROKER_REFUSED', `this broker already belongs to cluster ${current.clusterId}`)
    this.#joining = identity
      .updateOnceSaved({ clusterId, brokerId: id, isPlaced: true, brokers: brokers.map(toBrokerAddress) })
      .then(() => this.#startMember())
    await this.#joining
  }

  async #checkAdmission(): Promise<void> {
    const { config, identity, logger, signal } = this.#parts
    const { clusterId, brokerId, nodeUuid, isPlaced, restore } = identity.current
    const others = isPlaced ? this.#addresses() : config.bootstrap
    const parts = {
      brokerId,
      identity: brokerIdentity({ clusterId, brokerId, config }),
      others: others.filter(({ id }) => id !== brokerId),
      random: systemRandom(),
      logger,
      signal,
    }
    if (isPlaced) return checkAdmission(parts)
    const agreed = await agreeOnBootstrapMembers({ ...parts, nodeUuid, restoreDigest: restore?.digest })
    await identity.update({ isPlaced: true, bootstrapMembers: agreed })
  }

  async #startMember(): Promise<void> {
    const { config, identity, storage, port, time, metrics, closers, logger, signal, onFatal } = this.#parts
    const { clusterId, brokerId, nodeUuid, starts, restoredAt } = identity.current
    const { stores, log, snapshots, disk } = storage
    const member = await ClusterMember.start({
      config,
      clusterId,
      brokerId,
      nodeUuid,
      brokers: this.#addresses(),
      callers: this.#parts.callers,
      addressesGiven: new Set(this.#configuredAddresses().map(({ id }) => id)),
      bootstrapMembers: config.bootstrap,
      address: { host: config.advertisedHost, port: port() },
      stores,
      wal: log.wal,
      marks: storage.marks,
      diskShortage: (write, sizeBytes) => disk.shortageFor(write, sizeBytes),
      diskStats: () => disk.stats,
      latencyMeters: storage.latencyMeters,
      starts,
      restoredAt,
      lostLog: {
        lost: log.lost,
        rolledBack: identity.current.rolledBack,
        saveRollback: ({ evidence, epoch }) => identity.update({ rolledBack: evidence, starts: epoch }),
        recovered: async () => {
          await log.recovered()
          await identity.update({ rolledBack: undefined })
        },
      },
      snapshots,
      time,
      clock: time.clusterClock,
      signal,
      random: systemRandom(),
      logger: logger.child({ brokerId }),
      onFatal,
      onFeatureLevel: (featureLevel) => {
        if (featureLevel > identity.current.featureLevel) identity.updateInBackground({ featureLevel })
      },
      highestLevel: () => identity.current.featureLevel,
      featureLevel: () => identity.savedLevel,
      saveLevel: () => identity.saveLevel(),
      onBrokersChanged: (brokers) => identity.updateInBackground({ brokers }),
    })
    this.#member = member
    member.measure(metrics)
    closers.add('membership', () => member.stop())
    logger.info({ clusterId, brokerId }, 'joined the cluster')
  }

  /** These override the addresses in node.json and in the metadata. */
  #configuredAddresses(): readonly BrokerAddress[] {
    const { bootstrap, peers } = this.#parts.config
    return [...bootstrap, ...peers]
  }

  #addresses(): readonly BrokerAddress[] {
    const configured = this.#configuredAddresses()
    const { brokers } = this.#parts.identity.current
    return [...configured, ...brokers.filter(({ id }) => !configured.some((one) => one.id === id))]
  }
}
