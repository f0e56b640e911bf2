import { noteClock } from '@sluice/broker-client'
import type { BrokerStatus, FlushStall } from '@sluice/contracts'
import { METADATA_GROUP } from '@sluice/domain'
import { Closers, expiryAgeMs } from '@sluice/foundation'
import type { RaftHost } from '@sluice/raft'
import { ProcessReports, type Metrics, type SkewChange } from '@sluice/service'
import { activeTermsOf, dedupWindowMsOf } from '@sluice/metadata'
import { backgroundWork } from './background-work.js'
import { SalvageReads } from './backup/salvage-reads.js'
import { brokerIdentity, BrokerPeers } from './broker-peers.js'
import { brokerStatus } from './broker-status.js'
import { type Copying, openCopying } from './copying/open-copying.js'
import { type OpenedRaftHost, openRaftHost } from './copying/open-raft-host.js'
import type { ConsumerFetches } from './delivery/consumer-fetches.js'
import { openDelivery } from './delivery/open-delivery.js'
import { ElectionWatch } from './elections/election-watch.js'
import { describeStall, longestStall } from './flush-progress.js'
import { ForcedRecovery } from './forced-recovery/forced-recovery.js'
import { DatabaseRollbacks } from './health/database-rollbacks.js'
import { saveFlushed } from './health/flushed-file.js'
import { type Health, openHealth } from './health/open-health.js'
import { fencedError } from './joining/admission-check.js'
import { joiningTasks } from './joining/joining-tasks.js'
import { LevelHold } from './joining/level-hold.js'
import { isWhereKnown, lacksKafkaAddresses } from './joining/registration.js'
import { transactionTraces } from './kafka/groups/transaction-traces.js'
import { type Kafka, openKafka } from './kafka/open-kafka.js'
import { LimitUsages } from './limits/limit-usage.js'
import type { MemberParts } from './member-parts.js'
import { describeMember } from './metrics/describe-member.js'
import { type LoadedMetadata, loadMetadata } from './metadata/load-metadata.js'
import type { MetadataSource } from './metadata/metadata-source.js'
import { MetadataUpdates } from './metadata/metadata-updates.js'
import { type Metadata, openMetadata, openMetadataGroup } from './metadata/open-metadata.js'
import { handOver } from './placement/hand-over.js'
import { openPlacement, type Placement } from './placement/open-placement.js'
import { openPartitions, type Partitions } from './replica/open-partitions.js'
import { bindNewGroups } from './replica/keyed-jobs.js'
import { voterStats } from './replica/missing-replicas.js'
import { replicaRulesOf } from './replica/replica-rules.js'
import { BrokerCalls } from './rpc/broker-calls.js'
import { SqlCalls } from './rpc/sql-calls.js'
import { StatsCalls } from './rpc/stats-calls.js'
import { openScheduling } from './scheduling/open-scheduling.js'
import { BackgroundTasks } from './background-tasks.js'
import { openUpkeep, type Upkeep } from './open-upkeep.js'
import { openVerification, type Verification } from './verification/open-verification.js'
import { failedOffsets } from './dead-letters/failed-offsets.js'
import { StoredFailures } from './dead-letters/stored-failures.js'
import { DeadLetterIndex } from './dead-letters/dead-letter-index.js'
import { ManagerVersions } from './metadata/manager-versions.js'
import { AckedRetention } from './retention/acked-retention.js'
import { ExpiredRetention } from './retention/expired-retention.js'
import { InheritedRetention } from './retention/inherited-retention.js'
import { KeyEviction } from './retention/key-eviction.js'

/**
 * Wires together the components that exist only while the broker is a cluster member, and starts and stops them in
 * order.
 */
export class ClusterMember {
  readonly calls: BrokerCalls
  readonly host: RaftHost
  readonly partitions: Partitions
  readonly copying: Copying
  readonly placement: Placement
  readonly upkeep: Upkeep
  readonly verification: Verification
  readonly forced: ForcedRecovery
  readonly elections: ElectionWatch
  readonly peers: BrokerPeers
  readonly health: Health
  readonly hold: LevelHold
  readonly #parts: MemberParts
  readonly #metadata: Metadata
  readonly #scheduling: ReturnType<typeof openScheduling>
  readonly #kafka: Kafka
  readonly #fetches: ConsumerFetches
  readonly #limits: LimitUsages
  readonly #tasks: BackgroundTasks
  readonly #closers = new Closers()

  /** @param dropped for each Raft group, the id of the replica move in which this broker dropped its replica */
  private constructor(
    parts: MemberParts,
    loaded: LoadedMetadata,
    dropped: Map<number, number>,
    rollbacks: DatabaseRollbacks,
  ) {
    this.#parts = parts
    const peers = openPeers(parts)
    const partitions = openPartitions({
      ...parts,
      featureLevel: (): number => hold.level,
      rulesOf: (name) => replicaRulesOf(source.state, name),
      metadata: () => source.state,
      keyEvictor: (): KeyEviction => keyEviction,
      dedupWindowMsOf: (name, ignoresJumpBack) => {
        const topic = source.state.topic(name)
        return topic && expiryAgeMs(parts.clock, dedupWindowMsOf(topic.settings), ignoresJumpBack)
      },
    })
    const status = (): Promise<BrokerStatus> =>
      brokerStatus({
        directories: parts.config,
        replicas: partitions.replicas.values(),
        leadsMetadata: this.#metadata.replica.group.isLeader,
        batchBytes: () => parts.stores.partitions.batchBytes(),
        flushStall: this.flushStall,
      })
    const isLagging = (): boolean => this.health.storage.isLagging
    const metadata = openMetadata({ ...parts, loaded, peers, status, isLagging })
    const { source, firstRefresh } = metadata
    const hold: LevelHold = new LevelHold({
      ...parts,
      source,
      metadata: metadata.replica,
      peers,
      replicas: () => partitions.replicas.values(),
    })
    metadata.flusher.onBehind((indexes) => rollbacks.compare(METADATA_GROUP, indexes))
    source.onChange((changes = []) => bindNewGroups(changes, source.state, partitions.replicas))
    const copying = openCopying({ ...parts, peers, partitions, metadata })
    const { ranges, repair, reads } = copying
    const stores = { ...parts.stores, batches: reads.batches }
    this.health = openHealth({ ...parts, peers, flusher: partitions.flusher, state: () => source.state })
    const { fitness, storage } = this.health
    const isStallShared = (): boolean => storage.isStallShared
    const raft = openRaftHost({
      ...parts,
      peers,
      partitions,
      catchUp: copying.catchUp,
      logRecovery: copying.logRecovery,
      fitness,
      isStallShared,
    })
    const { host, removeReceived } = raft
    this.elections = new ElectionWatch({ ...parts, host })
    const placement = openPlacement({
      ...parts,
      host,
      partitions,
      copying,
      metadata: source,
      isMetadataReplayed: () => metadata.replica.isReplayed,
      failedOffsets: (partition) => failedOffsets(letters, partition),
      removeReceived,
      dropped,
      rollbacks,
    })
    const { replicas, removal, reopen } = placement
    this.upkeep = openUpkeep({
      ...parts,
      stores,
      partitions,
      metadata,
      removal,
      reopen,
      liveFailuresFrom: (leader, consumerId, before) => failures.liveFrom(leader, consumerId, before),
      claimedFrom: (leader, consumerId) => failures.claimedFrom(leader, consumerId),
    })
    this.forced = new ForcedRecovery({
      ...parts,
      host,
      replicas,
      metadata: metadata.replica,
      peers,
      newestTimestamps: () => parts.stores.partitions.newestTimestamps(),
      transactionTraces: () => transactionTraces({ replicas, source, reader: fetches.reader }),
      recovering: () => copying.recovery.recoveries,
      logRecovery: copying.logRecovery,
      quietMs: parts.config.recoveryQuietMs,
    })
    const fetches = openDelivery({
      ...parts,
      reads,
      termsOf: (consumerId) => activeTermsOf(source.state.consumer(consumerId)),
      metadata: source,
      wasDeregistered: (consumerId) => source.state.wasDeregistered(consumerId),
    })
    this.#fetches = fetches
    this.#scheduling = openScheduling({
      ...parts,
      peers,
      replicas: partitions.replicas,
      reader: fetches.reader,
      source,
    })
    const { schedulers, client } = this.#scheduling
    const keyEviction = new KeyEviction({ replicas, client, logger: parts.logger })
    this.verification = openVerification({
      ...parts,
      replicas: partitions.replicas,
      metadata,
      copying,
      peers,
      schedulers,
      reopen,
    })
    this.#kafka = openKafka({
      ...parts,
      stores,
      source,
      isLagging,
      firstRefresh,
      hold,
      replicas,
      reader: fetches.reader,
      peers,
      host,
      client,
    })
    const letters = new DeadLetterIndex({ ...parts, source, client })
    const queueParts = { ...parts, replicas: partitions.replicas, source, letters }
    const failures: StoredFailures = new StoredFailures({
      ...queueParts,
      client,
      reader: fetches.reader,
      checkMs: parts.config.retentionCheckMs,
    })
    const retentionParts = {
      ...queueParts,
      readBatches: (groupId: number, offset: number, bytesMax: number) =>
        stores.batches.read(groupId, offset, bytesMax),
      periodMsMin: parts.config.retentionAckedMsMin,
    }
    const ackedRetention = new AckedRetention({
      ...retentionParts,
      batchAt: (groupId, offset) => stores.batches.batchAt(groupId, offset),
      kafkaOffsets: (some) => this.#kafka.groups.lowestOffsets(some),
    })
    const inheritedRetention = new InheritedRetention({ ...retentionParts, retention: this.upkeep.retention })
    this.#tasks = new BackgroundTasks(
      backgroundWork({
        ...parts,
        host,
        copying,
        placement,
        metadata,
        upkeep: this.upkeep,
        verification: this.verification,
        health: this.health,
        hold,
        joining: joiningTasks({ ...parts, peers, replicas, metadata }),
        inheritedRetention,
        ackedRetention,
        keyEviction,
        expiredRetention: new ExpiredRetention({ ...retentionParts, client }),
        failures,
        schedulers,
        keyQueues: fetches.keyQueues,
        reader: fetches.reader,
        filters: fetches.filters,
        forced: this.forced,
        elections: this.elections,
        kafka: this.#kafka.server,
      }),
      parts.logger,
    )
    this.#limits = new LimitUsages({
      ...parts,
      metadata: metadata.replica,
      replicas: partitions.replicas,
      unflushedBytes: () => partitions.flusher.unflushedBytes,
      largestMemberCount: () => fetches.memberships.largestCount(parts.clock.monotonic()),
      kafkaUsages: () => [
        ...this.#kafka.groups.reports.limits(),
        ...this.#kafka.groups.transactionReports.limits(),
      ],
      scheduledCount: (replica) => schedulers.waitingCount(replica),
    })
    this.calls = new BrokerCalls({
      replicas,
      fetches,
      failures,
      keyEviction,
      schedulers,
      clock: parts.time.clusterClock,
      metadata: metadata.replica,
      isLagging,
      checkNotStopped: (groupId) => copying.losses.checkNotStopped(groupId),
      losses: copying.losses,
      partCopies: copying.partCopies,
      isGone: (groupId) => source.state.wasRemoved(groupId),
      activity: metadata.activity,
      managers: new ManagerVersions({ ...parts, peers }),
      copies: copying.copies,
      salvage: new SalvageReads({
        ...copying,
        rescue: (replica) => schedulers.rescue(replica),
        completeLog: (replica) => schedulers.completeLog(replica),
        stores: parts.stores,
        reader: fetches.reader,
        metadata: () => source.state,
      }),
      tickets: parts.stores.tickets,
      status,
      ranges,
      repair,
      vouching: copying.vouching,
      localState: this.verification.local,
      stats: new StatsCalls({
        replicas: partitions.replicas,
        state: () => source.state,
        fetches,
        kafkaGroups: () => this.#kafka.groups.reports.stats(),
        flushStall: () => this.flushStall,
        metadataGroup: () => voterStats(metadata.replica.group),
        disk: parts.diskStats,
        storage: () => storage.stats,
        lostLog: () => copying.logRecovery.status?.lost,
        evictedResults: () => this.upkeep.outcomeRetention.evictions,
        shrinkBlocks: () => placement.closer.blocks,
        databaseFailure: () => this.upkeep.databaseWatch.failure,
        databaseRollback: () => rollbacks.stats,
        databaseServer: () => this.upkeep.databaseWatch.server,
        processes: new ProcessReports(
          `broker ${parts.brokerId}`,
          [parts.config.credentials.tls, parts.config.kafka.certificates],
          parts.clock,
        ),
        differences: () => this.verification.findings.rangeStats,
        stateDifferences: () => this.verification.findings.stateStats,
        damage: () => repair.findings.stats,
        links: () => this.health.links.stats,
        clockJumps: () => this.health.clocks.stats,
        lateSchedules: () => schedulers.late,
        scheduleKeys: () => schedulers.keyUsage(),
        limits: () => this.#limits.read(),
        deletionHolds: () => [...inheritedRetention.holds, ...ackedRetention.holds],
        retainedBytes: () => parts.stores.batches.retainedBytes(),
        clock: parts.clock,
      }),
      sql: new SqlCalls(
        { databaseUrl: parts.stores.postgres?.url, dataDirectory: parts.config.dataDirectory },
        parts.logger,
      ),
      kafkaGroups: this.#kafka.groups.calls,
      kafkaForwarding: this.#kafka.forwarding,
      kafkaOffsets: (some) => this.#kafka.groups.lowestOffsets(some),
      kafkaTransactions: this.#kafka.groups.operatorCalls,
    })
    this.host = host
    this.hold = hold
    this.partitions = partitions
    this.copying = copying
    this.placement = placement
    this.peers = peers
    this.#metadata = metadata
    this.#closeInOrder(raft)
  }

  static async start(parts: MemberParts): Promise<ClusterMember> {
    const rollbacks = await DatabaseRollbacks.open(parts)
    const loaded = await loadMetadata(parts)
    const dropped = await parts.stores.partitions.dropped()
    const member = new ClusterMember(parts, loaded, dropped, rollbacks)
    const { server } = member.#kafka
    try {
      await server.open()
      await member.#start(loaded)
    } catch (error) {
      await server.close()
      throw error
    }
    return member
  }

  get metadataProgress(): {
    readonly applied: number
    readonly compacted: number
    readonly voters: readonly number[]
    readonly role: 'leader' | 'follower'
  } {
    const { appliedIndex, group } = this.#metadata.replica
    return {
      applied: appliedIndex,
      compacted: group.log.compactedIndex,
      voters: group.configuration.voters,
      role: group.isLeader ? 'leader' : 'follower',
    }
  }

  /** The longest stall among the flushes of messages and of metadata. */
  get flushStall(): FlushStall | undefined {
    const stall = longestStall([this.partitions.flusher.stall, this.#metadata.flusher.stall])
    return stall && { ...stall, partitions: this.partitions.flusher.stall?.partitions ?? [] }
  }

  get databaseFailure(): string | undefined {
    const stall = this.flushStall
    const { failure } = this.upkeep.databaseWatch
    if (stall === undefined) return failure
    return failure === undefined ? describeStall(stall) : `${describeStall(stall)}; ${failure}`
  }

  get metadataSource(): MetadataSource {
    return this.#metadata.source
  }

  /** Returns the error message for a fenced broker, or `undefined` for any other. */
  fenceAgainst(brokerId: number): string | undefined {
    const { replica, source } = this.#metadata
    const recovery = replica.state.lostBy(brokerId) ?? source.state.lostBy(brokerId)
    if (recovery === undefined) return undefined
    const { planId, at, operator } = recovery
    return `broker ${brokerId} was fenced by forced recovery ${planId} (${operator}, ${new Date(at).toISOString()}) and cannot rejoin with its old data. If it runs under sluice start --address, start that with an empty data directory and --join. Otherwise, start it with an empty data directory and an empty database, without BROKER_ID, and add it with POST /broker`
  }

  /** The free disk bytes of each other broker, or `undefined` for one that does not respond. */
  freeElsewhere(): Promise<readonly (number | undefined)[]> {
    return this.#metadata.freeElsewhere()
  }

  measure(metrics: Metrics): void {
    const { partitions, copying, upkeep, verification } = this
    describeMember(metrics, {
      ...this.#parts,
      filters: this.#fetches.filters,
      partitions,
      copying,
      upkeep,
      verification,
      metadata: this.#metadata,
      flushStall: () => this.flushStall,
      kafkaLags: () => this.#kafka.groups.reports.lags(),
    })
    this.#scheduling.schedulers.describe(metrics)
    this.#kafka.groups.transactionReports.describe(metrics)
    this.#kafka.forwarding.forwarder.describe(metrics)
    this.#fetches.filters.describe(metrics)
    this.elections.describe(metrics)
    this.#limits.describe(metrics)
    this.health.describe(metrics)
  }

  /** Records in the audit trail that this machine's clock is skewed, or has recovered. @throws BrokerError */
  async noteClock(change: SkewChange): Promise<void> {
    const { source } = this.#metadata
    await noteClock(change, {
      state: source.state,
      propose: (command) => source.propose(command),
      now: this.#parts.clock.now(),
      process: `broker/${this.#parts.brokerId}`,
    })
  }

  /** True, or the reason why the broker is not ready. */
  get ready(): true | string {
    const { source, firstRefresh } = this.#metadata
    const { openingCount } = this.placement.replicas
    const held = source.state.clusterId === '' ? undefined : this.hold.reason
    if (held !== undefined) return held
    if (!source.ready || !firstRefresh.isDone) return 'the cluster metadata has not been loaded yet'
    if (!isWhereKnown({ ...this.#parts, source }))
      return "the cluster metadata still has this broker's previous address"
    if (lacksKafkaAddresses(source.state, this.#parts.brokerId, this.#kafka.server.addresses))
      return "the cluster metadata does not have this broker's Kafka addresses yet"
    if (openingCount > 0) return `${openingCount} partitions are being opened`
    return true
  }

  checkConsistency(): void {
    for (const replica of this.partitions.replicas.values()) {
      replica.committed.checkConsistency()
      replica.committed.checkCanonical()
      if (replica.isLeading) this.#fetches.keyQueues.checkConsistency(replica.leader())
    }
    this.#kafka.groups.checkConsistency()
  }

  get isDraining(): boolean {
    return this.#kafka.server.isDraining
  }

  async stop(): Promise<void> {
    const { server } = this.#kafka
    const { fitness } = this.health
    const transfer = (): Promise<void> => handOver({ ...this.#parts, host: this.host, fitness })
    server.stopListening()
    fitness.markStopping()
    await transfer()
    // A peer may return a leadership before it learns of the stop.
    if (this.peers.connected.length > 0 && (await server.drain())) await transfer()
    await this.#closers.closeAll()
  }

  async #start(loaded: LoadedMetadata): Promise<void> {
    const { removal } = this.placement
    const { replica, source } = this.#metadata
    const isFirstVoter = loaded.firstVoters.length > 0
    await this.upkeep.databaseWatch.identifyServer()
    this.peers.update(this.#parts.brokers)
    await this.health.start()
    openMetadataGroup({ ...this.#parts, ...this.copying, host: this.host, loaded })
    await removal.open()
    await this.copying.catchUp.open()
    if (isFirstVoter) await removal.sweep(replica.state, true)
    const updates = new MetadataUpdates({
      ...this.#parts,
      source,
      peers: this.peers,
      placement: this.placement,
      isFirstVoter,
    })
    source.onChange((changes) => updates.take(changes))
    updates.take(undefined)
    this.host.start()
    this.#tasks.start(this.#parts.brokerId)
    this.#closers.add('background tasks', () => this.#tasks.stop())
  }

  /**
   * Registers the shutdown steps. They run in reverse order, so Raft groups stop before the components that they use.
   */
  #closeInOrder({ exchange, arrivals }: OpenedRaftHost): void {
    const { replicas, removal } = this.placement
    const closers = this.#closers
    closers.add('flushed indexes', () =>
      saveFlushed(this.#parts, [
        [METADATA_GROUP, this.#metadata.flusher.writtenIndex],
        ...Array.from(replicas.all(), ({ info, flushedIndex }) => [info.groupId, flushedIndex] as const),
      ]),
    )
    closers.add('connections to brokers', () => this.peers.close())
    closers.add('snapshot transfers', () => exchange.close())
    closers.add('flusher', () => this.partitions.flusher.stop())
    closers.add('partition deletion', () => removal.close())
    // After the replicas, whose closing ends the proposals that schedulers wait for.
    closers.add('schedulers', this.#scheduling.close)
    closers.add('replicas', () => replicas.close())
    closers.add('recovery', () => this.copying.recovery.stop())
    closers.add('received snapshots', () => arrivals.stop())
    closers.add('groups', () => this.host.stop())
    closers.add('metadata source', this.#metadata.closeSource)
    closers.add('metadata flusher', () => this.#metadata.flusher.stop())
    closers.add('metadata', () => this.#metadata.replica.close())
    closers.add('copies', () => this.copying.copies.close())
    closers.add('Kafka groups', () => this.#kafka.groups.close())
    closers.add('Kafka forwarding', () => this.#kafka.forwarding.forwarder.close())
    closers.add('Kafka listeners', () => this.#kafka.server.close())
  }
}

/** The process exits if a peer reports that this broker is fenced. */
function openPeers(parts: MemberParts): BrokerPeers {
  const { brokerId, random, logger, onFatal } = parts
  return new BrokerPeers({
    self: brokerId,
    address: parts.address,
    addressesGiven: parts.addressesGiven,
    identity: brokerIdentity(parts),
    random,
    logger,
    onRefused: ({ code, message }) => {
      if (code === 'BROKER_FENCED') onFatal(fencedError(message))
    },
  })
}
