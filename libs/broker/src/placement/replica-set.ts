import { createHash } from 'node:crypto'
import { delay, systemClock } from '@sluice/foundation'
import { isHolder, type PartitionInfo } from '@sluice/metadata'
import type { StoredPartition } from '@sluice/persistence'
import { encodeConfiguration, type NodeId, type RaftGroupId, type RaftHost } from '@sluice/raft'
import type { Logger } from 'pino'
import type { DatabaseRecovery } from '../copying/database-recovery.js'
import type { LogRecovery } from '../copying/log-recovery.js'
import { PartitionReplica, type ReplicaOwner, type ReplicaSnapshots } from '../replica/partition-replica.js'
import type { ReplicaLimits } from '../replica/replica-limits.js'
import type { ReplicaRemoval } from './replica-removal.js'

interface ReplicaStore {
  load(groupId: number): Promise<StoredPartition | undefined>
  /** Deletes all data of a partition replica, and records the id of the replica move that took it off this broker. */
  drop(groupId: number, moveId: number): Promise<void>
}

export interface ReplicaSetParts {
  readonly brokerId: number
  readonly host: RaftHost
  /** The open replicas by Raft group id. */
  readonly replicas: Map<number, PartitionReplica>
  readonly store: ReplicaStore
  readonly limits: ReplicaLimits
  readonly owner: ReplicaOwner
  readonly snapshots: ReplicaSnapshots
  readonly recovery: Pick<DatabaseRecovery, 'fitsLog' | 'start' | 'cancel'>
  readonly logRecovery: Pick<LogRecovery, 'concerns'>
  /** See `DatabaseRollbacks`. */
  readonly rollbacks?: {
    closed(groupId: number, flushedIndex: number): void
    loaded(groupId: number, storedIndex: number | undefined): void
  }
  readonly removal: Pick<ReplicaRemoval, 'has' | 'add'>
  readonly removeReceived: (groupId: number) => Promise<void>
  /** Resolves once all earlier writes to the write-ahead log are on disk. */
  readonly logDurable: () => Promise<void>
  /** The stored id of the move in which each replica was dropped, by Raft group id. */
  readonly dropped: Map<number, number>
  /** False for a replica without a Raft log while the metadata log is replayed: it may have been deleted, and its tombstone lost. */
  readonly mayOpen: (groupId: number) => boolean
  readonly clusterId: string
  readonly logger: Logger
}

const RETRY_MS = 500
const REPLAY_POLL_MS = 10
const LOADS_AT_ONCE = 200
/** Drops run one after another, so a replica that a move is waiting for opens after at most this many. */
const DROPS_IN_A_ROW = 8
const AGEING_MS = 60_000

/** Keeps this broker's replicas in line with the metadata: opens those assigned to it, and drops those moved away. */
export class ReplicaSet {
  readonly #parts: ReplicaSetParts
  readonly #replicas: Map<number, PartitionReplica>
  /** The partitions that are assigned to this broker, or were moved away and are not yet reported as deleted. */
  readonly #placed = new Map<number, PartitionInfo>()
  /** The partitions that have ever had a replica move. */
  readonly #moved = new Set<number>()
  readonly #toOpen = new Map<number, PartitionInfo>()
  readonly #toDrop = new Map<number, PartitionInfo>()
  /** Replicas that were deleted after a move, which the metadata does not know yet. */
  readonly #unconfirmed = new Set<number>()
  /** The number of running calls of `whileClosed`, by Raft group id. */
  readonly #held = new Map<number, number>()
  readonly #closed = new AbortController()
  #working: Promise<void> | undefined
  #ageing: NodeJS.Timeout | undefined

  constructor(parts: ReplicaSetParts) {
    this.#parts = parts
    this.#replicas = parts.replicas
  }

  get(groupId: number): PartitionReplica | undefined {
    return this.#replicas.get(groupId)
  }

  all(): IterableIterator<PartitionReplica> {
    return this.#replicas.values()
  }

  *moved(): Iterable<PartitionReplica> {
    for (const groupId of this.#moved) {
      const replica = this.#replicas.get(groupId)
      if (replica !== undefined) yield replica
      else if (!this.#placed.has(groupId)) this.#moved.delete(groupId)
    }
  }

  get openingCount(): number {
    return this.#toOpen.size
  }

  /** Unlike `openingCount`, it includes the replicas that wait for a repair. */
  get isAnyOpening(): boolean {
    return this.#toOpen.size + this.#held.size > 0
  }

  isOpening(groupId: number): boolean {
    return this.#toOpen.has(groupId) || this.#held.has(groupId)
  }

  get count(): number {
    return this.#replicas.size
  }

  get unconfirmed(): ReadonlySet<number> {
    return this.#unconfirmed
  }

  /** Opens newly assigned replicas and drops those that were moved away, in the background. */
  place(partitions: Iterable<PartitionInfo>): void {
    this.#ageing ??= systemClock
      .setInterval(() => {
        for (const replica of this.#replicas.values()) replica.growOlder()
      }, AGEING_MS)
      .unref()
    for (const info of partitions) if (this.#placed.get(info.groupId) !== info) this.#placeOne(info)
    this.#startWork()
  }

  #placeAgain(groupId: number): void {
    const info = this.#placed.get(groupId)
    if (info !== undefined) this.#placeOne(info)
    this.#startWork()
  }

  #startWork(): void {
    const hasWork = this.#toOpen.size > 0 || this.#toDrop.size > 0
    if (hasWork && this.#working === undefined && !this.#closed.signal.aborted)
      this.#working = this.#work().finally(() => {
        this.#working = undefined
      })
  }

  /** Closes a replica whose state no longer matches the database, and reopens it from storage. */
  async reopen(replica: PartitionReplica): Promise<void> {
    const { groupId } = replica.info
    if (this.#replicas.get(groupId) !== replica || this.#closed.signal.aborted) return
    this.#replicas.delete(groupId)
    this.#parts.host.closeGroup(groupId as number as RaftGroupId)
    replica.close()
    // The caller of `whileClosed` may store an older state.
    if (!this.#held.has(groupId)) this.#parts.rollbacks?.closed(groupId, replica.flushedIndex)
    await this.#parts.owner.exclusively(replica, () => Promise.resolve())
    this.#placeAgain(groupId)
  }

  /** Closes a replica or ends its recovery, and opens it from the database once `run` has ended. */
  async whileClosed<T>(groupId: number, run: () => Promise<T>): Promise<T> {
    this.#held.set(groupId, (this.#held.get(groupId) ?? 0) + 1)
    this.#toOpen.delete(groupId)
    try {
      const replica = this.#replicas.get(groupId)
      await (replica === undefined ? this.#parts.recovery.cancel(groupId) : this.reopen(replica))
      return await run()
    } finally {
      const count = this.#held.get(groupId)! - 1
      if (count === 0) this.#held.delete(groupId)
      else this.#held.set(groupId, count)
      this.#placeAgain(groupId)
    }
  }

  remove({ groupId, replicas }: PartitionInfo): void {
    const replica = this.#replicas.get(groupId)
    const isHolder =
      (replicas as readonly number[]).includes(this.#parts.brokerId) || this.#placed.has(groupId)
    this.#replicas.delete(groupId)
    this.#placed.delete(groupId)
    this.#toOpen.delete(groupId)
    this.#toDrop.delete(groupId)
    this.#unconfirmed.delete(groupId)
    void this.#parts.recovery.cancel(groupId)
    if (isHolder || replica !== undefined) this.#parts.removal.add(groupId, replica)
  }

  removeAll(isGone: (groupId: number) => boolean): void {
    for (const replica of this.#replicas.values()) if (isGone(replica.info.groupId)) this.remove(replica.info)
  }

  async close(): Promise<void> {
    systemClock.clearInterval(this.#ageing)
    this.#closed.abort(new Error('the broker is stopping'))
    await this.#working
    for (const replica of this.#replicas.values()) replica.close()
  }

  #placeOne(info: PartitionInfo): void {
    const { groupId } = info
    if (this.#parts.removal.has(groupId)) return
    const { brokerId, dropped } = this.#parts
    const replica = this.#replicas.get(groupId)
    replica?.changed(info)
    if (info.moveId > 0) this.#moved.add(groupId)
    this.#unconfirmed.delete(groupId)
    this.#toOpen.delete(groupId)
    this.#toDrop.delete(groupId)
    this.#placed.delete(groupId)
    if (isHolder(info, brokerId)) {
      this.#placed.set(groupId, info)
      // Metadata from before the replica was dropped must not reopen it.
      const isNews = info.moveId > (dropped.get(groupId) ?? -1)
      if (replica === undefined && isNews && !this.#held.has(groupId)) this.#toOpen.set(groupId, info)
    } else if (info.departing.includes(brokerId as PartitionInfo['departing'][number])) {
      this.#placed.set(groupId, info)
      this.#toDrop.set(groupId, info)
    }
  }

  async #work(): Promise<void> {
    const { signal } = this.#closed
    while ((this.#toOpen.size > 0 || this.#toDrop.size > 0) && !signal.aborted) {
      try {
        const opening = firstOf(this.#toOpen, LOADS_AT_ONCE).map((info) => this.#open(info))
        // A retry must not overlap a running load: the later one would find the state older than the open replica's log.
        await Promise.allSettled(opening)
        await Promise.all(opening)
        for (const info of firstOf(this.#toDrop, DROPS_IN_A_ROW)) await this.#drop(info)
      } catch (err) {
        this.#parts.logger.error({ err }, 'could not load or drop a partition in the database; retrying')
        await delay(RETRY_MS, signal).catch(() => undefined)
      }
    }
  }

  async #open(info: PartitionInfo): Promise<void> {
    const { host, store, limits, owner, snapshots, recovery, logRecovery, brokerId, clusterId } = this.#parts
    if (!this.#parts.mayOpen(info.groupId)) return delay(REPLAY_POLL_MS)
    const snapshot = await store.load(info.groupId)
    const isRecovering = logRecovery.concerns(info.groupId)
    // A new, empty Raft log continues from the state in the database.
    const configuration =
      snapshot?.configuration ??
      (isRecovering ? (snapshot?.logConfiguration ?? firstConfiguration(info.bootstrapMembers)) : undefined)
    // The assignment may have changed during the database query.
    if (this.#closed.signal.aborted || this.#toOpen.get(info.groupId) !== info) return
    this.#parts.rollbacks?.loaded(
      info.groupId,
      snapshot?.isRestoring === true ? undefined : (snapshot?.appliedIndex ?? 0),
    )
    if (!recovery.fitsLog(info.groupId, snapshot)) {
      this.#toOpen.delete(info.groupId)
      recovery.start(info, snapshot, () => this.#placeAgain(info.groupId))
      return
    }
    const replica = new PartitionReplica({ info, snapshot, limits, owner, snapshots })
    const group = host.openGroup({
      id: info.groupId as number as RaftGroupId,
      uuid: groupUuid(clusterId, info.groupId),
      name: info.name,
      voters: firstVoters(info, brokerId) as readonly NodeId[],
      applied: snapshot?.appliedIndex ?? 0,
      ...(snapshot === undefined || configuration === undefined
        ? {}
        : { snapshot: { index: snapshot.appliedIndex, term: snapshot.appliedTerm, configuration } }),
      isRecovering,
      // Followers apply entries only to fill their databases, so a short delay adds no client latency.
      defersCommits: true,
      appliesInBulk: true,
      machine: replica,
    })
    replica.attach(group)
    this.#replicas.set(info.groupId, replica)
    this.#toOpen.delete(info.groupId)
    // The preferred leader of a new partition starts an election without waiting for a timeout.
    const isNewLeader = group.log.lastIndex === 0 && info.moveId === 0 && info.replicas[0] === brokerId
    if (isNewLeader || group.isSoleVoter) group.campaign()
  }

  /**
   * Deletes a replica that was moved to another broker. The database rows are deleted first, and a durable record stops
   * stale metadata from reopening the replica. The Raft log is deleted second, and then the deletion is reported to the
   * metadata. An interrupted deletion is repeated.
   */
  async #drop(info: PartitionInfo): Promise<void> {
    const { host, owner, store, recovery, removeReceived, logDurable, dropped, logger } = this.#parts
    const { groupId, moveId, name } = info
    const id = groupId as number as RaftGroupId
    const replica = this.#replicas.get(groupId)
    host.closeGroup(id)
    replica?.close()
    this.#replicas.delete(groupId)
    await recovery.cancel(groupId)
    await removeReceived(groupId)
    await replica?.restored()
    if (replica === undefined) await store.drop(groupId, moveId)
    else await owner.exclusively(replica, () => store.drop(groupId, moveId))
    dropped.set(groupId, moveId)
    if (this.#closed.signal.aborted) return
    host.removeGroup(id)
    await logDurable()
    if (this.#toDrop.get(groupId) === info) this.#toDrop.delete(groupId)
    this.#unconfirmed.add(groupId)
    logger.info({ partition: name, groupId }, 'dropped the replica of a partition that was moved away')
  }
}

function firstOf(partitions: ReadonlyMap<number, PartitionInfo>, count: number): readonly PartitionInfo[] {
  const first = []
  for (const info of partitions.values()) if (first.push(info) === count) break
  return first
}

/** Returns the Raft group's initial voters, or none for a replica that joins later and learns them from the log. */
function firstVoters({ bootstrapMembers, replicas }: PartitionInfo, brokerId: number): readonly number[] {
  const isBootstrapMember = [bootstrapMembers, replicas].every((ids) =>
    (ids as readonly number[]).includes(brokerId),
  )
  return isBootstrapMember ? bootstrapMembers : []
}

/** The initial configuration is still valid if the members have never changed. */
export function firstConfiguration(voters: readonly number[]): Uint8Array {
  return encodeConfiguration({
    voters: voters as readonly NodeId[],
    votersOutgoing: [],
    learners: [],
    promotable: [],
    context: new Uint8Array(0),
  })
}

/** Derives a Raft group's UUID from the cluster id and the Raft group id, which a cluster never reuses. */
export function groupUuid(clusterId: string, groupId: number): Uint8Array {
  return new Uint8Array(createHash('sha256').update(`${clusterId}/${groupId}`).digest().subarray(0, 16))
}
