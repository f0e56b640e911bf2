import { isLeaving } from '@sluice/metadata'
import type { RaftHost } from '@sluice/raft'
import type { Copying } from './copying/open-copying.js'
import type { ForcedRecovery } from './forced-recovery/forced-recovery.js'
import { registerBroker } from './joining/registration.js'
import type { MemberParts } from './member-parts.js'
import type { Metadata } from './metadata/open-metadata.js'
import { GroupSweep } from './partition/group-sweep.js'
import type { PartitionReplica } from './partition/partition-replica.js'
import { returnLeaderships } from './placement/leadership-balancer.js'
import type { Placement } from './placement/open-placement.js'
import type { BackgroundTask } from './upkeep/background-tasks.js'
import { compactLogs } from './upkeep/log-compaction.js'
import type { Upkeep } from './upkeep/open-upkeep.js'

export interface BackgroundWorkParts extends Pick<
  MemberParts,
  'clusterId' | 'brokerId' | 'nodeUuid' | 'address' | 'founders' | 'config' | 'wal' | 'clock'
> {
  readonly host: RaftHost
  readonly copying: Pick<Copying, 'recovery' | 'logRecovery'>
  readonly placement: Pick<Placement, 'replicas' | 'mover' | 'closer' | 'reportDropped'>
  readonly metadata: Pick<Metadata, 'replica' | 'source' | 'activity' | 'balancer' | 'flusher'>
  readonly upkeep: Upkeep
  readonly forced: Pick<ForcedRecovery, 'observe'>
}

/** Everything that a broker does by itself while it is part of a cluster, and how often. */
export function backgroundWork(parts: BackgroundWorkParts): readonly BackgroundTask[] {
  const { config, clock, placement, metadata, upkeep, forced } = parts
  const { replica, source, activity, balancer } = metadata
  const { replicas, mover, closer } = placement
  /** Skips a round while this broker does not know the metadata of its cluster. */
  const whenReady = (run: () => Promise<void>) => async (): Promise<void> => {
    if (source.ready) await run()
  }
  /** Skips a round while the metadata of a new cluster is empty: its leader has nobody to decide about. */
  const whenBootstrapped = (run: () => Promise<void>) => async (): Promise<void> => {
    if (replica.state.clusterId !== '') await run()
  }
  /** Gives each round the replicas that are in use, and some of the idle ones in turn. */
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
  return [
    // Other brokers wait to hear where this one is.
    {
      name: 'registration',
      everyMs: 250,
      beginsAtOnce: true,
      run: () => registerBroker({ ...parts, metadata: replica, source }, clock.now()),
    },
    {
      name: 'report that this broker is alive',
      everyMs: 2000,
      beginsAtOnce: true,
      run: whenReady(async () => {
        // The first report of a new broker starts the plan that gives it replicas, and that plan needs its rack.
        const known = source.state.broker(parts.brokerId)
        if (known?.state !== 'joining' || known.rack === config.rack) await source.reportAlive()
      }),
    },
    { name: 'failure detector for forced recovery', everyMs: 250, run: () => forced.observe() },
    { name: 'moves of replicas', everyMs: 250, run: whenReady(() => mover.round(replicas.moved())) },
    { name: 'closing partitions', everyMs: 250, run: whenReady(() => closer.round()) },
    { name: 'reports of dropped replicas', everyMs: 250, run: whenReady(placement.reportDropped) },
    { name: 'preferred leaders', everyMs: 1000, run: sweeping((some) => giveBackLeaderships(parts, some)) },
    {
      name: 'health of producers, consumers and brokers',
      everyMs: 1000,
      run: whenBootstrapped(() => activity.decide(replica)),
    },
    { name: 'balance of the cluster', everyMs: 1000, run: whenBootstrapped(() => balancer.round(replica)) },
    { name: 'log compaction', everyMs: 1000, run: sweeping((some) => freeLog(parts, some)) },
    { name: 'log recovery', everyMs: 1000, run: () => recoverLog(parts) },
    { name: 'database watch', everyMs: 2000, run: () => upkeep.databaseWatch.look() },
    {
      name: 'retention',
      everyMs: config.retentionCheckMs,
      run: (signal) => upkeep.retention.enforce(signal),
    },
    {
      name: 'compaction of topics',
      everyMs: config.retentionCheckMs,
      run: (signal) => upkeep.compaction.compact(signal),
    },
    {
      name: 'batches of partitions that are gone',
      everyMs: 5000,
      run: (signal) => upkeep.deleteLeftovers(signal),
    },
    {
      name: 'positions of consumers that are gone',
      everyMs: 5000,
      run: sweeping((some, signal) => upkeep.departedConsumers.forget(some, signal)),
    },
    {
      name: 'comparison of replicas',
      everyMs: config.replicaCheckMs,
      run: () => upkeep.replicaChecks.checkNext(),
    },
  ]
}

function giveBackLeaderships(
  { metadata, brokerId }: BackgroundWorkParts,
  replicas: readonly PartitionReplica[],
): void {
  const { state } = metadata.source
  returnLeaderships(replicas, {
    self: brokerId,
    mayLead: (id) => {
      const broker = state.broker(id)
      return broker?.state !== 'maintenance' && (broker === undefined || !isLeaving(broker))
    },
  })
}

/** Frees the log of what the database has, unless a crash of the database server could lose it again. */
function freeLog(
  { host, wal, config, metadata, upkeep }: BackgroundWorkParts,
  replicas: readonly PartitionReplica[],
): void {
  if (!upkeep.databaseWatch.isSafe) return
  compactLogs({
    host,
    wal,
    limits: config,
    replicas,
    metadata: { group: metadata.replica.group, snapshotIndex: metadata.flusher.snapshotIndex },
  })
}

/** Ends the recovery of a damaged log once every group knows from the others what it may have forgotten. */
async function recoverLog({ host, placement, metadata, copying }: BackgroundWorkParts): Promise<void> {
  const { replica, source } = metadata
  const { recovery, logRecovery } = copying
  if (!logRecovery.isRunning || !source.ready || replica.group.isRecovering) return
  if (!logRecovery.knowsNew) {
    await source.refresh()
    logRecovery.tellNew(source.state.nextGroupId)
  }
  const isWhole = placement.replicas.openingCount === 0 && recovery.recoveries.length === 0
  if (isWhole) await logRecovery.look(host.groups())
}
