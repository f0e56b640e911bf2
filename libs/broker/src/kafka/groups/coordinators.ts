import { groupLogPartitionOf } from '@sluice/contracts'
import { GROUP_LOG } from '@sluice/domain'
import { delay, endedWithin, sharedInterval } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { PartitionInfo } from '@sluice/metadata'
import { confirmIfCutOff } from '../../replica/missing-replicas.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { Coordinator, type CoordinatorParts, notCoordinator } from './coordinator.js'
import { GroupLog } from './group-log.js'

type Parts = CoordinatorParts & Pick<KafkaParts, 'brokerId' | 'replicas'>

const TICK_MS = 100
/** How long a request waits for the log to load before it fails with COORDINATOR_LOAD_IN_PROGRESS. */
const LOAD_WAIT_MS = 500
const LOAD_RETRY_MS = 1000

/** One leadership of a partition of the group log. It has no coordinator until the log is loaded. */
interface Leadership {
  readonly log: GroupLog
  loading?: Promise<void>
  coordinator?: Coordinator
}

/** The coordinators of a broker: one for each partition of the group log that it leads. */
export class Coordinators {
  readonly #parts: Parts
  /** By Raft group id. */
  readonly #leaderships = new Map<number, Leadership>()
  readonly #stopTicks = sharedInterval(
    TICK_MS,
    () => this.#tick(),
    () => this.#leaderships.size === 0,
  )
  #isClosed = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The partitions of the group log. There are none before its first use. */
  get partitions(): readonly PartitionInfo[] {
    return this.#parts.source.state.topic(GROUP_LOG)?.partitions ?? []
  }

  /** How many transactions this process has both decided and completed. */
  get endedTransactions(): Readonly<Parts['endedTransactions']> {
    return this.#parts.endedTransactions
  }

  get ledPartitions(): readonly PartitionInfo[] {
    return this.partitions.filter((info) => this.#ledReplica(info.groupId) !== undefined)
  }

  get loaded(): readonly (readonly [PartitionInfo, Coordinator])[] {
    return this.partitions.flatMap((info) => {
      const coordinator = this.#current(info.groupId)?.coordinator
      return coordinator === undefined ? [] : [[info, coordinator] as const]
    })
  }

  partitionOf(group: string): PartitionInfo | undefined {
    return groupLogPartitionOf(group, this.partitions)
  }

  of(group: string): Promise<Coordinator> {
    return this.ofPartition(this.partitionOf(group)?.groupId)
  }

  /** @throws KafkaError NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS; BrokerError NOT_LEADER */
  async ofPartition(raftGroupId: number | undefined): Promise<Coordinator> {
    const replica = raftGroupId === undefined ? undefined : this.#ledReplica(raftGroupId)
    // A new leader must first apply the entries of earlier terms.
    if (replica?.isLeading === false) await replica.confirmedLeader()
    const leadership = replica && this.#current(replica.info.groupId)
    if (leadership === undefined) throw notCoordinator()
    if (leadership.coordinator === undefined) await endedWithin([leadership.loading!], LOAD_WAIT_MS)
    if (leadership.coordinator !== undefined) return leadership.coordinator
    throw new KafkaError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, 'The coordinator is loading its groups.')
  }

  /** Recomputes the counters and indexes of every coordinator, and changes nothing. @throws InvariantError */
  checkConsistency(): void {
    for (const { coordinator } of this.#leaderships.values()) coordinator?.checkConsistency()
  }

  close(): void {
    this.#isClosed = true
    this.#stopTicks()
    for (const { coordinator } of this.#leaderships.values()) coordinator?.close()
    this.#leaderships.clear()
  }

  #ledReplica(raftGroupId: number): PartitionReplica | undefined {
    const replica = this.#parts.replicas.get(raftGroupId)
    return replica?.group.state.leader === this.#parts.brokerId ? replica : undefined
  }

  #tick(): void {
    for (const [{ groupId: raftGroupId }, coordinator] of this.loaded) {
      // Members' heartbeats do not touch the log, so they would stay with a coordinator that has been replaced.
      confirmIfCutOff(this.#parts.replicas.get(raftGroupId)!)
      coordinator.tick()
    }
  }

  /** Returns the current leadership of a partition. It ends one that is over, and starts loading for a new one. */
  #current(raftGroupId: number): Leadership | undefined {
    const known = this.#leaderships.get(raftGroupId)
    if (known?.log.isWritable === true) return known
    known?.coordinator?.close()
    this.#leaderships.delete(raftGroupId)
    const replica = this.#parts.replicas.get(raftGroupId)
    if (replica?.isLeading !== true || this.#isClosed) return undefined
    const leadership: Leadership = { log: new GroupLog(replica.leader(), this.#parts) }
    this.#leaderships.set(raftGroupId, leadership)
    leadership.loading = this.#load(raftGroupId, leadership)
    return leadership
  }

  async #load(raftGroupId: number, leadership: Leadership): Promise<void> {
    const { log } = leadership
    const isCurrent = (): boolean => this.#leaderships.get(raftGroupId) === leadership && log.isWritable
    try {
      const stored = await log.load()
      if (isCurrent()) leadership.coordinator = new Coordinator(log, stored, this.#parts)
    } catch (err) {
      if (!isCurrent()) return
      this.#parts.logger.warn(
        { err, partition: log.leader.replica.info.name },
        'could not load the group log; retrying',
      )
      await delay(LOAD_RETRY_MS)
      if (isCurrent()) this.#leaderships.delete(raftGroupId)
    }
  }
}
