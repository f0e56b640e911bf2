import { ChangeGate } from '@sluice/foundation'
import { isLeaving } from '@sluice/metadata'
import type { RaftHost } from '@sluice/raft'
import type { Copying } from './copying/open-copying.js'
import type { ConsumerFilters } from './delivery/filters/consumer-filters.js'
import type { KeyQueues } from './delivery/filing/key-queues.js'
import { fileAhead, type FilingParts } from './delivery/filing/priority-filing.js'
import type { ElectionWatch } from './elections/election-watch.js'
import type { ForcedRecovery } from './forced-recovery/forced-recovery.js'
import type { Health } from './health/open-health.js'
import type { LevelHold } from './joining/level-hold.js'
import { registerBroker } from './joining/registration.js'
import type { KafkaServer } from './kafka/kafka-server.js'
import type { MemberParts } from './member-parts.js'
import type { Metadata } from './metadata/open-metadata.js'
import { GROUPS_PER_ROUND, GroupSweep } from './replica/group-sweep.js'
import { confirmIfCutOff } from './replica/missing-replicas.js'
import type { PartitionReplica } from './replica/partition-replica.js'
import {
  type BalancedReplica,
  LEADERSHIP_ROUND_MS,
  LeadershipBalancer,
} from './placement/leadership-balancer.js'
import type { Placement } from './placement/open-placement.js'
import type { Schedulers } from './scheduling/schedulers.js'
import type { BackgroundTask } from './background-tasks.js'
import { truncateLogs } from './retention/log-truncation.js'
import type { KeyEviction } from './retention/key-eviction.js'
import { KEY_EXPIRY_ROUND_MS } from './retention/key-expiry.js'
import { TICKET_RETENTION_ROUND_MS } from './jobs/ticket-retention.js'
import type { Upkeep } from './open-upkeep.js'
import type { Verification } from './verification/open-verification.js'
import type { StoredFailures } from './dead-letters/stored-failures.js'
import type { AckedRetention } from './retention/acked-retention.js'
import type { ExpiredRetention } from './retention/expired-retention.js'
import type { InheritedRetention } from './retention/inherited-retention.js'

export interface BackgroundWorkParts extends Pick<
  MemberParts,
  | 'clusterId'
  | 'brokerId'
  | 'nodeUuid'
  | 'address'
  | 'bootstrapMembers'
  | 'config'
  | 'stores'
  | 'wal'
  | 'diskStats'
  | 'clock'
> {
  readonly host: RaftHost
  readonly copying: Pick<Copying, 'recovery' | 'logRecovery' | 'repair' | 'losses'>
  readonly placement: Pick<Placement, 'replicas' | 'removal' | 'mover' | 'closer' | 'reportDropped'>
  readonly metadata: Pick<
    Metadata,
    'replica' | 'source' | 'firstRefresh' | 'activity' | 'balancer' | 'flusher'
  >
  readonly upkeep: Upkeep
  readonly verification: Verification
  readonly health: Pick<Health, 'fitness' | 'tasks'>
  readonly hold: Pick<LevelHold, 'isHeld' | 'task'>
  readonly joining: readonly BackgroundTask[]
  readonly keyEviction: Pick<KeyEviction, 'enforce'>
  readonly inheritedRetention: InheritedRetention
  readonly ackedRetention: AckedRetention
  readonly expiredRetention: ExpiredRetention
  readonly failures: Pick<StoredFailures, 'check' | 'isIdle'>
  readonly schedulers: Schedulers
  readonly keyQueues: KeyQueues
  readonly reader: FilingParts['reader']
  readonly filters: ConsumerFilters
  readonly forced: Pick<ForcedRecovery, 'observe'>
  readonly elections: Pick<ElectionWatch, 'task'>
  readonly kafka: Pick<KafkaServer, 'addresses'>
}

/** A multiple of the Raft tick, so that these tasks cause no wake-ups of their own. */
const FREQUENT_MS = 200

export function backgroundWork(parts: BackgroundWorkParts): readonly BackgroundTask[] {
  const { config, clock, placement, metadata, upkeep, schedulers, forced, kafka, hold } = parts
  const { replica, source, activity, balancer } = metadata
  const { replicas, mover, closer } = placement
  // A held cluster hears no client and moves no replica, so it must not judge either.
  const whenReady =
    (run: BackgroundTask['run']) =>
    async (signal: AbortSignal): Promise<void> => {
      if (source.ready && !hold.isHeld) await run(signal)
    }
  const whenBootstrapped = (run: () => Promise<void> | void) => async (): Promise<void> => {
    if (replica.state.clusterId !== '' && !hold.isHeld) await run()
  }
  const sweeping = (
    run: (some: readonly PartitionReplica[], signal: AbortSignal) => Promise<void> | void,
  ): BackgroundTask['run'] => {
    const sweep = new GroupSweep(parts.host)
    return (signal) =>
      run(
        [...sweep.nextRound()].flatMap(({ id }) => replicas.get(id) ?? []),
        signal,
      )
  }
  // Every change to a partition or to the metadata keeps its Raft group awake for at least a second.
  const isIdle = (): boolean => parts.host.awakeCount === 0
  // A sweep that needs several runs to visit all Raft groups keeps its pace.
  const isSweepIdle = (): boolean => isIdle() && replicas.count < GROUPS_PER_ROUND
  const obsoleteIndexes = new ChangeGate()
  const leadership = leadershipBalancer(parts)
  return [
    ...parts.health.tasks,
    ...parts.joining,
    hold.task,
    // Starts immediately, because other brokers need this broker's address.
    {
      name: 'registration',
      everyMs: FREQUENT_MS,
      isIdle,
      runsImmediately: true,
      run: () =>
        registerBroker(
          { ...parts, metadata: replica, source, kafkaAddresses: () => kafka.addresses },
          clock.now(),
        ),
    },
    {
      name: 'broker heartbeat',
      everyMs: 2000,
      runsImmediately: true,
      run: whenReady(async () => {
        // A new broker's first heartbeat starts the rebalance plan that assigns it replicas, and that plan needs its
        // rack.
        const known = source.state.broker(parts.brokerId)
        if (known?.state !== 'joining' || known.rack === config.rack) await source.reportAlive()
      }),
    },
    {
      name: 'first metadata refresh',
      everyMs: FREQUENT_MS,
      isIdle: () => metadata.firstRefresh.isDone,
      run: () => metadata.firstRefresh.attempt(),
    },
    {
      name: 'failure detector for forced recovery',
      everyMs: FREQUENT_MS,
      isDeferrable: isIdle,
      run: () => forced.observe(),
    },
    {
      name: 'replica moves',
      everyMs: FREQUENT_MS,
      isIdle,
      wakesOn: (wake) =>
        source.onChange((changes = []) => {
          if (mover.noteStarted(changes.flatMap(({ partitions }) => partitions))) wake()
        }),
      run: whenReady((signal) => mover.run(signal)),
    },
    { name: 'closing partitions', everyMs: FREQUENT_MS, isIdle, run: whenReady(() => closer.round()) },
    {
      name: 'reports of dropped replicas',
      everyMs: FREQUENT_MS,
      isIdle,
      run: whenReady(placement.reportDropped),
    },
    {
      name: 'scheduled messages',
      everyMs: FREQUENT_MS,
      isDeferrable: isIdle,
      run: () => schedulers.wakeAll(),
    },
    {
      name: 'preferred leaders',
      everyMs: LEADERSHIP_ROUND_MS,
      isIdle: () => isSweepIdle() && !parts.health.fitness.isImpaired,
      run: sweeping((some) => leadership.round([...some, ...metadataToHandOver(parts)])),
    },
    {
      name: 'health of producers, consumers and brokers',
      everyMs: 1000,
      run: whenBootstrapped(() => activity.decide(replica)),
    },
    { name: 'metadata members', everyMs: 1000, run: whenBootstrapped(() => balancer.changeMembers(replica)) },
    {
      name: 'cluster rebalancing',
      everyMs: 1000,
      wakesOn: (wake) =>
        replica.onChange(() => {
          if (balancer.hasProgressed(replica)) wake()
        }),
      run: whenBootstrapped(() => balancer.decide(replica)),
    },
    {
      name: 'log truncation',
      everyMs: 1000,
      isIdle: isSweepIdle,
      run: sweeping((some) => freeLog(parts, some)),
    },
    {
      name: 'key queues',
      everyMs: 1000,
      isIdle: isSweepIdle,
      run: sweeping((some) => {
        for (const one of some)
          if (one.isLeading) {
            parts.keyQueues.maintain(one.leader())
            fileAhead(one.leader(), parts, replica.state)
          }
      }),
    },
    {
      name: 'filters',
      everyMs: 1000,
      isIdle: () => isSweepIdle() && parts.filters.isIdle,
      run: sweeping((some, signal) =>
        parts.filters.maintain(
          some.filter((one) => one.isLeading).map((one) => one.leader()),
          signal,
        ),
      ),
    },
    { ...parts.elections.task, isIdle },
    { name: 'idle leaders without a majority', everyMs: 1000, run: () => confirmAwaitedLeaders(parts) },
    { name: 'log recovery', everyMs: 1000, isIdle, run: () => recoverLog(parts) },
    { name: 'repair of damage', everyMs: FREQUENT_MS, isDeferrable: isIdle, run: parts.copying.repair.run },
    { name: 'repair of shared losses', everyMs: 1000, run: () => parts.copying.losses.run(replicas) },
    { name: 'database watch', everyMs: 2000, run: () => upkeep.databaseWatch.check() },
    {
      name: 'retention',
      everyMs: config.retentionCheckMs,
      run: (signal) => upkeep.retention.enforce(signal),
    },
    {
      name: 'inherited retention',
      everyMs: config.retentionCheckMs,
      run: (signal) => parts.inheritedRetention.enforce(signal),
    },
    {
      name: 'retention of finished messages',
      everyMs: config.retentionCheckMs,
      run: (signal) => parts.ackedRetention.enforce(signal),
    },
    {
      name: 'retention of expired jobs',
      everyMs: config.retentionCheckMs,
      run: (signal) => parts.expiredRetention.enforce(signal),
    },
    {
      name: 'failures and their dead letters',
      everyMs: 1000,
      isIdle: () => parts.failures.isIdle,
      run: (signal) => parts.failures.check(signal),
    },
    {
      name: 'retention of job outcomes',
      everyMs: 1000,
      isIdle,
      run: sweeping((some, signal) => upkeep.outcomeRetention.enforce(some, signal)),
    },
    {
      name: 'expiry of dedup keys',
      everyMs: KEY_EXPIRY_ROUND_MS,
      run: () => upkeep.expireKeys().then(() => parts.keyEviction.enforce()),
    },
    { name: 'retention of tickets', everyMs: TICKET_RETENTION_ROUND_MS, run: upkeep.expireTickets },
    {
      name: 'topic compaction and batch joining',
      everyMs: config.retentionCheckMs,
      run: async (signal) => {
        await upkeep.compaction.compact(signal)
        await upkeep.batchJoining.join(signal)
      },
    },
    {
      name: 'removal of aborted messages',
      everyMs: 1000,
      isIdle: isSweepIdle,
      run: sweeping((some, signal) => upkeep.abortRemoval.remove(some, signal)),
    },
    {
      name: 'cleanup of deleted partitions',
      everyMs: 5000,
      run: (signal) => upkeep.reclamation.deleteLeftovers(signal),
    },
    { name: 'slice rollover', everyMs: 500, isDeferrable: isIdle, run: () => upkeep.reclamation.rollOver() },
    {
      name: 'compression of older slices',
      everyMs: config.retentionCheckMs,
      run: (signal) => upkeep.compression.compress(signal),
    },
    {
      name: 'check of the stored metadata',
      everyMs: 600_000,
      runsImmediately: true,
      run: () => parts.stores.metadata.check(),
    },
    { name: 'expiry of replaced rows', everyMs: 3_600_000, run: () => parts.stores.postgres?.replaced.age() },
    {
      name: 'expiry of partition tombstones',
      everyMs: 10_000,
      run: () => placement.removal.expireTombstones(replica.state, metadata.flusher.snapshotIndex),
    },
    {
      name: 'cleanup of obsolete schedule indexes',
      everyMs: 10_000,
      run: (signal) =>
        obsoleteIndexes.run(`${upkeep.storedVersion()} ${source.state.topicsVersion}`, async () => {
          await schedulers.deleteObsolete(parts.brokerId, signal)
          return true
        }),
    },
    {
      name: 'cleanup of deregistered consumers',
      everyMs: 5000,
      run: sweeping((some, signal) => upkeep.departedConsumers.forget(some, signal)),
    },
    {
      name: 'replica comparison',
      everyMs: config.replicaCheckMs,
      run: () => parts.verification.rounds.checkNext(),
    },
    {
      name: 'comparison of job outcomes',
      everyMs: config.replicaScrubMs,
      run: () => parts.verification.outcomes.scrub(),
    },
    {
      name: 'comparison of state',
      everyMs: config.replicaScrubMs,
      run: (signal) => parts.verification.scrub.run(signal),
    },
  ]
}

/** The metadata has no preferred leader, so its leadership moves only away from an impaired broker, or for maintenance. */
function metadataToHandOver({ metadata, health, brokerId }: BackgroundWorkParts): readonly BalancedReplica[] {
  const { group } = metadata.replica
  const isInMaintenance = metadata.source.state.broker(brokerId)?.state === 'maintenance'
  return health.fitness.isImpaired || isInMaintenance
    ? [{ info: { replicas: group.configuration.voters }, group }]
    : []
}

/** Consumers would otherwise keep waiting at an idle leader that was cut off and replaced. */
function confirmAwaitedLeaders({ metadata, health, placement }: BackgroundWorkParts): void {
  if (metadata.source.state.brokers().every(({ id }) => health.fitness.isFit(id))) return
  for (const replica of placement.replicas.all())
    if (replica.isLeading && replica.leader().isAwaited) confirmIfCutOff(replica)
}

function leadershipBalancer(parts: BackgroundWorkParts): LeadershipBalancer {
  const { metadata, placement, health, brokerId } = parts
  return new LeadershipBalancer({
    self: brokerId,
    replicas: () => [...metadataToHandOver(parts), ...placement.replicas.all()],
    isFit: (id) => health.fitness.isFit(id),
    isLessImpaired: (id) => health.fitness.isLessImpaired(id),
    mayLead: (id) => {
      const broker = metadata.source.state.broker(id)
      return broker?.state !== 'maintenance' && (broker === undefined || !isLeaving(broker))
    },
  })
}

/** Truncates the Raft logs up to the last database flush, unless a database crash could still lose that flush. */
function freeLog(
  { host, wal, config, diskStats, metadata, upkeep }: BackgroundWorkParts,
  replicas: readonly PartitionReplica[],
): void {
  if (!upkeep.databaseWatch.isSafe) return
  truncateLogs({
    host,
    wal,
    limits: config,
    disk: diskStats(),
    replicas,
    metadata: {
      group: metadata.replica.group,
      rowCount: metadata.replica.state.size,
      flusher: metadata.flusher,
    },
  })
}

/** Ends the recovery from a damaged write-ahead log once every Raft group has caught up from its peers. */
async function recoverLog({ host, placement, metadata, copying }: BackgroundWorkParts): Promise<void> {
  const { replica, source } = metadata
  const { recovery, logRecovery } = copying
  if (!logRecovery.isRunning || !source.ready || replica.group.isRecovering) return
  if (!logRecovery.knowsNew) {
    await source.refresh()
    logRecovery.exemptFrom(source.state.nextGroupId)
  }
  const isWhole = !placement.replicas.isAnyOpening && recovery.recoveries.length === 0
  if (isWhole) await logRecovery.check(host.groups())
}
