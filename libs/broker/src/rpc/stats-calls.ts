import {
  type BrokerStats,
  type FlushStall,
  type LimitUsage,
  MESSAGE_TIMES_MAX,
  type MessagePosition,
  type PartitionSizes,
  type PartitionStats,
  type PositionStats,
  type StatsRequest,
} from '@sluice/contracts'
import { appendTimeAt, BrokerError, readBatchHeader } from '@sluice/domain'
import { BUILD_VERSION, type Clock } from '@sluice/foundation'
import { isMistypedGroup, type MetadataState } from '@sluice/metadata'
import type { ProcessReports } from '@sluice/service'
import type { ConsumerFetches } from '../delivery/consumer-fetches.js'
import { abortedTailOf } from '../replica/aborted-batches.js'
import { toClusterTime } from '../replica/append-clock.js'
import { AppendLeads } from '../replica/append-leads.js'
import { missingReplicas } from '../replica/missing-replicas.js'
import { PacedScan } from '../replica/paced-scan.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { addReplicationLags } from '../replica/replication-lag.js'
import { type TransactionHold, transactionHoldOf } from '../replica/transaction-hold.js'
import { PartitionRevisions } from './partition-revisions.js'
import { reportedGroups } from './reported-groups.js'

interface StatsParts {
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly state: () => MetadataState
  readonly fetches: Pick<ConsumerFetches, 'filters' | 'memberships' | 'outcomes' | 'reader'>
  readonly kafkaGroups: () => Promise<Pick<BrokerStats, 'kafkaGroups' | 'groupLogs'>>
  readonly flushStall: () => FlushStall | undefined
  readonly databaseFailure: () => string | undefined
  readonly databaseRollback: () => BrokerStats['databaseRollback']
  readonly lostLog: () => string | undefined
  readonly databaseServer: () => string | null
  readonly processes: ProcessReports
  readonly metadataGroup: () => BrokerStats['metadataGroup']
  readonly disk: () => BrokerStats['disk']
  readonly storage: () => Pick<BrokerStats, 'slowDisk' | 'slowDatabase' | 'diskStalledMs'>
  readonly deletionHolds: () => NonNullable<BrokerStats['deletionHolds']>
  readonly evictedResults: () => NonNullable<BrokerStats['evictedResults']>
  readonly shrinkBlocks: () => NonNullable<BrokerStats['shrinkBlocks']>
  readonly differences: () => NonNullable<BrokerStats['differences']>
  readonly stateDifferences: () => NonNullable<BrokerStats['stateDifferences']>
  readonly damage: () => NonNullable<BrokerStats['damage']>
  readonly clockJumps: () => Pick<BrokerStats, 'heldJumpMs' | 'contestedJumpMs'>
  readonly lateSchedules: () => NonNullable<BrokerStats['lateSchedules']>
  readonly links: () => NonNullable<BrokerStats['links']>
  readonly scheduleKeys: () => Promise<NonNullable<BrokerStats['scheduleKeys']>>
  readonly limits: () => Promise<readonly LimitUsage[]>
  /** Returns the size of each partition in the database, by Raft group id. */
  readonly retainedBytes: () => Promise<ReadonlyMap<number, number>>
  readonly clock: Clock
}

type Scanned = Pick<
  BrokerStats,
  | 'partitions'
  | 'attempts'
  | 'replicationLags'
  | 'groupsOmitted'
  | 'transactionHolds'
  | 'appendLead'
  | 'mistypedGroups'
>

const TRANSACTION_HOLDS_MAX = 1000
const MISTYPED_GROUPS_MAX = { partition: 10, broker: 1000 }

/**
 * Reports statistics of the partitions that this broker leads. Leadership is not confirmed with the other replicas,
 * because that would wake every idle Raft group.
 */
export class StatsCalls {
  readonly #parts: StatsParts
  readonly #brief: PacedScan<Scanned>
  readonly #full: PacedScan<Scanned>
  readonly #revisions = new PartitionRevisions()

  constructor(parts: StatsParts) {
    this.#parts = parts
    this.#brief = new PacedScan(parts.clock, () => this.#scan(true))
    this.#full = new PacedScan(parts.clock, () => this.#scan(false))
  }

  get processes(): ProcessReports {
    return this.#parts.processes
  }

  async stats({ isBrief = false, since }: StatsRequest): Promise<BrokerStats> {
    const [scanned, kafka, scheduleKeys] = await Promise.all([
      (isBrief ? this.#brief : this.#full).read(),
      this.#parts.kafkaGroups(),
      this.#parts.scheduleKeys(),
    ])
    const limits = await this.#parts.limits()
    const flushStall = this.#parts.flushStall()
    const databaseFailure = this.#parts.databaseFailure()
    const databaseRollback = this.#parts.databaseRollback()
    const lostLog = this.#parts.lostLog()
    const deletionHolds = this.#parts.deletionHolds()
    const rejection = this.#rejection()
    const metadataGroup = this.#parts.metadataGroup()
    const disk = this.#parts.disk()
    const newlyLed = this.#newlyLed(scanned)
    return {
      ...scanned,
      ...(isBrief && this.#revisions.report(scanned.partitions, since)),
      ...(newlyLed.length > 0 && { newlyLed }),
      ...kafka,
      ...this.#parts.storage(),
      ...this.#parts.clockJumps(),
      deletionHolds,
      evictedResults: this.#parts.evictedResults(),
      shrinkBlocks: this.#parts.shrinkBlocks(),
      differences: this.#parts.differences(),
      stateDifferences: this.#parts.stateDifferences(),
      damage: this.#parts.damage(),
      lateSchedules: this.#parts.lateSchedules(),
      links: this.#parts.links(),
      scheduleKeys,
      version: BUILD_VERSION,
      limits,
      databaseServer: this.#parts.databaseServer(),
      certificates: this.processes.current,
      ...(databaseFailure !== undefined && { databaseFailure }),
      ...(databaseRollback && { databaseRollback }),
      ...(lostLog !== undefined && { lostLog }),
      ...(rejection !== undefined && { rejection }),
      ...(metadataGroup && { metadataGroup }),
      ...(disk && { disk }),
      ...(flushStall && { flushStall }),
    }
  }

  /** @throws BrokerError STORAGE_FAILED */
  async sizes(): Promise<PartitionSizes> {
    const { replicas, flushStall, retainedBytes } = this.#parts
    // Queries would pile up in a database that hangs.
    if (flushStall()?.partitions.length === 0)
      throw new BrokerError('STORAGE_FAILED', 'partition sizes are unknown while the database is unavailable')
    const stored = await retainedBytes()
    return Array.from(replicas).flatMap(([raftGroupId, { isLeading, pendingBytes }]) =>
      isLeading ? [[raftGroupId, (stored.get(raftGroupId) ?? 0) + pendingBytes] as const] : [],
    )
  }

  /** Returns when each message was appended, or `null` if this broker does not have it. */
  async messageTimes(messages: readonly MessagePosition[]): Promise<readonly (number | null)[]> {
    if (messages.length > MESSAGE_TIMES_MAX)
      throw new BrokerError('INVALID_REQUEST', `a request may name at most ${MESSAGE_TIMES_MAX} messages`)
    const times: (number | null)[] = []
    // One read at a time leaves the database's connections to the consumers.
    for (const message of messages) times.push(await this.#timeOf(message))
    return times
  }

  async #timeOf([raftGroupId, offset]: MessagePosition): Promise<number | null> {
    const replica = this.#parts.replicas.get(raftGroupId)
    if (replica === undefined || offset >= replica.nextOffset) return null
    const bounds = { messagesMax: 1, bytesMax: 1, readsUncommitted: true }
    const [batch] = (await this.#parts.fetches.reader.batchesAt(replica, offset, bounds)) ?? []
    if (batch === undefined) return null
    // The batches of Kafka producers have only the producer's timestamps, which may be absent.
    const appendedAt = appendTimeAt(batch.bytes, offset)
    const time =
      appendedAt === undefined
        ? readBatchHeader(batch.bytes).maxTimestamp
        : toClusterTime(appendedAt, replica.appendLead)
    return time > 0 ? time : null
  }

  #newlyLed({ partitions }: Scanned): readonly number[] {
    const scannedIds = new Set(partitions.map(({ groupId }) => groupId))
    const ids: number[] = []
    for (const [id, { isLeading }] of this.#parts.replicas) if (isLeading && !scannedIds.has(id)) ids.push(id)
    return ids
  }

  #rejection(): string | undefined {
    for (const replica of this.#parts.replicas.values())
      if (replica.isLeading && replica.shortage !== undefined) return replica.shortage
    return undefined
  }

  *#scan(isBrief: boolean): Generator<undefined, Scanned> {
    const { replicas, fetches, clock } = this.#parts
    const state = this.#parts.state()
    const led = [...replicas.values()].filter(({ isLeading }) => isLeading)
    const ledCounts = new Map<string, number>()
    for (const { info } of led) ledCounts.set(info.topic, (ledCounts.get(info.topic) ?? 0) + 1)
    const { byTopic, omitted } = yield* reportedGroups(state, { isBrief, now: clock.now(), ledCounts })
    fetches.outcomes.retain((id) => state.consumer(id)?.groupName !== undefined)
    const attempts = [...byTopic.values()]
      .flat()
      .flatMap((id) => fetches.outcomes.stats(id, clock.now()) ?? [])
    const partitions: PartitionStats[] = []
    const holds: TransactionHold[] = []
    const mistyped: { readonly topic: string; readonly group: string }[] = []
    const leads = new AppendLeads()
    const lags = new Map<number, number>()
    for (const replica of led) {
      const { groupId, topic } = replica.info
      for (const id of byTopic.get(topic) ?? []) {
        if (state.consumer(id)?.leases?.filter === undefined) continue
        fetches.filters.scanAhead(replica, id)
        yield
      }
      // The positions and the end offset must be read in one step, because rates are derived from their difference.
      if (!replica.isLeading) continue
      void fetches.reader.findAbortedTail(replica)
      const abortedFrom = abortedTailOf(replica).from
      const positions = (byTopic.get(topic) ?? []).map((id) => this.#position(replica, id))
      const missing = missingReplicas(replica)
      addReplicationLags(lags, replica)
      leads.add(replica)
      partitions.push({
        groupId,
        start: replica.logStart,
        end: replica.nextOffset,
        ...(abortedFrom < replica.nextOffset && { abortedFrom }),
        ...(missing.length > 0 && { missing }),
        ...(positions.length > 0 && { positions }),
      })
      const hold = transactionHoldOf(replica, clock.now())
      if (hold !== undefined) holds.push(hold)
      for (const group of replica.heldKeys.unboundGroups().take(MISTYPED_GROUPS_MAX.partition))
        if (isMistypedGroup(state, topic, group)) mistyped.push({ topic, group })
      yield
    }
    return {
      partitions,
      attempts,
      transactionHolds: holds.sort((a, b) => b.ageMs - a.ageMs).slice(0, TRANSACTION_HOLDS_MAX),
      replicationLags: [...lags],
      ...leads.stats,
      ...(mistyped.length > 0 && { mistypedGroups: mistyped.slice(0, MISTYPED_GROUPS_MAX.broker) }),
      ...(omitted.idle + omitted.live > 0 && { groupsOmitted: omitted }),
    }
  }

  #position(replica: PartitionReplica, consumerId: number): PositionStats {
    const { consumers, info } = replica
    const { fetches, clock } = this.#parts
    const skipped = fetches.filters.skippedAhead(replica, consumerId)
    const leases = consumers.leases(consumerId)
    const inFlight = leases.countInFlight()
    const { parked, 'backing-off': backingOff } = leases.counts
    const members = fetches.memberships.count({ raftGroupId: info.groupId, consumerId }, clock.monotonic())
    return {
      consumerId,
      lag: consumers.countUnread(consumerId),
      ...(skipped && { skipped: skipped.count, isScanned: skipped.isComplete }),
      first: consumers.unread(consumerId).from,
      ...(inFlight > 0 && { inFlight, inFlightMs: leases.longestInFlightMs() }),
      ...(backingOff > 0 && { backingOff }),
      ...(parked > 0 && { parked }),
      ...(members > 0 && { members }),
    }
  }
}
