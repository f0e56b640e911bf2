import type { BrokerStats } from '@sluice/contracts'
import { type Clock, Task } from '@sluice/foundation'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import type { Logger } from 'pino'
import type { MetadataSource } from '../metadata/metadata-source.js'
import { abortedTailOf } from '../replica/aborted-batches.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { ReplicasBySetting } from '../metadata/replicas-by-setting.js'
import type { DeadLetterIndex, LetterView } from '../dead-letters/dead-letter-index.js'
import { holdingJobOf, type HoldingJobParts } from './holding-job.js'
import { asBrokerError, IndexedLetters } from './indexed-letters.js'
import { firstAwaited, type Hold, QueueProgress, type Readers } from './queue-progress.js'
import { SparseDeletion } from './sparse-deletion.js'
import { StoredMarks } from './stored-marks.js'

type KafkaOffsets = ReadonlyMap<number, Readers['kafka']>

const ACKED_RETENTION = 'retention of finished messages'

interface AckedRetentionParts extends HoldingJobParts {
  readonly letters: DeadLetterIndex
  readonly clock: Clock
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly source: Pick<MetadataSource, 'state' | 'refresh'>
  /** Returns the lowest committed offset of Kafka groups, by Raft group id. @throws if a coordinator is unreachable */
  readonly kafkaOffsets: (partitions: readonly PartitionInfo[]) => Promise<KafkaOffsets>
  readonly logger: Logger
}

/** A partition of a work queue, during one term in which this broker leads it. */
interface Queue {
  readonly replica: PartitionReplica
  readonly leader: PartitionLeader
  readonly progress: QueueProgress
  readonly marks: StoredMarks
  readonly deletion: SparseDeletion
  /** The dead letters and the rules at the last deletion. */
  checked?: { readonly views: readonly LetterView[]; readonly rules: string } | undefined
  /** Why the last deletion could not check the dead letters. */
  failure?: string | undefined
}

/** The messages that must stay, among those that are due before an offset. */
interface Kept {
  readonly offsets: ReadonlySet<number>
  readonly before: number
}

/**
 * Enforces `retention_acked_ms` in the partitions that this broker leads. Whatever cannot be checked is kept.
 *
 * A failed message is stored as a dead letter before it is finished, and is reopened before its dead letter is removed.
 * A round therefore samples the consumers first, then reads the dead letters, and deletes nothing that was reopened
 * meanwhile.
 */
export class AckedRetention {
  readonly #parts: AckedRetentionParts
  readonly #replicas: ReplicasBySetting<PartitionReplica>
  readonly #letters: DeadLetterIndex
  #queues = new Map<PartitionLeader, Queue>()
  #holds: NonNullable<BrokerStats['deletionHolds']> = []

  constructor(parts: AckedRetentionParts) {
    this.#parts = parts
    this.#replicas = new ReplicasBySetting(
      parts.replicas,
      (settings) => settings.retentionAckedMs !== undefined,
    )
    this.#letters = parts.letters
  }

  /** What held back each partition in the last completed round. */
  get holds(): NonNullable<BrokerStats['deletionHolds']> {
    return this.#holds
  }

  /** @throws BrokerError if the metadata or a Kafka coordinator is unavailable */
  async enforce(signal: AbortSignal): Promise<void> {
    this.#letters.prune()
    const queues = this.#ledQueues()
    const movable = queues.filter((queue) => !this.#isStillHeld(queue))
    const kafka = await this.#kafkaOffsets(movable)
    const grouped = new Set(
      movable.length === 0 ? [] : Array.from(this.#parts.source.state.groupConsumers(), ({ topic }) => topic),
    )
    const task = new Task(ACKED_RETENTION, { signal })
    for (const queue of movable) {
      if (task.isDue()) await task.yield()
      const { topic, groupId } = queue.replica.info
      if (grouped.has(topic) || kafka.has(groupId)) this.#sample(queue, kafka)
      else queue.progress.restart()
    }
    // After a failure, the next round stores them.
    await Promise.all(queues.map(({ marks }) => marks.save().catch(asBrokerError)))
    const hasChanged = this.#letters.changeDetector()
    const isDue = await Promise.all(queues.map((queue) => this.#isDue(queue, hasChanged)))
    const due = queues.filter((_, i) => isDue[i])
    if (due.length > 0) await this.#delete(due, kafka, signal)
    this.#holds = (await task.map(queues, (queue) => this.#describeHold(queue))).flat()
  }

  async #describeHold(queue: Queue): Promise<NonNullable<BrokerStats['deletionHolds']>> {
    const { replica } = queue
    const { holder, consumer, offset: held } = holdOf(queue)
    const offset = Math.max(held, replica.logStart)
    if (offset >= abortedTailOf(replica).from) return []
    const job = consumer && (await holdingJobOf(replica, this.#parts, { consumerId: consumer.id, offset }))
    return [{ groupId: replica.info.groupId, offset, holder, ...(job && { job }) }]
  }

  #ledQueues(): readonly Queue[] {
    const { source, clock, readBatches } = this.#parts
    const isGroup = (id: number): boolean => source.state.consumer(id)?.groupName !== undefined
    const known = this.#queues
    this.#queues = new Map()
    for (const replica of this.#replicas.of(source.state)) {
      if (!replica.isLeading || replica.logStart === replica.nextOffset) continue
      const leader = replica.leader()
      const open = (): Queue => {
        const marks = new StoredMarks(leader, clock)
        const progress = new QueueProgress(leader, marks.marks, isGroup)
        return { replica, leader, progress, marks, deletion: new SparseDeletion(leader, readBatches) }
      }
      this.#queues.set(leader, known.get(leader) ?? open())
    }
    return [...this.#queues.values()]
  }

  async #kafkaOffsets(queues: readonly Queue[]): Promise<KafkaOffsets> {
    return queues.length === 0
      ? new Map()
      : this.#parts.kafkaOffsets(queues.map(({ replica }) => replica.info))
  }

  #sample({ replica: { info }, progress }: Queue, kafka: KafkaOffsets): void {
    const { source, clock, periodMsMin } = this.#parts
    const periodMs = source.state.topic(info.topic)?.settings.retentionAckedMs ?? Infinity
    const readers = { consumers: this.#consumersOf(info), kafka: kafka.get(info.groupId) }
    progress.sample(readers, clock.monotonic(), Math.max(periodMs, periodMsMin))
  }

  async #isDue(queue: Queue, hasChanged: ReturnType<DeadLetterIndex['changeDetector']>): Promise<boolean> {
    const { replica, progress, checked, deletion } = queue
    const dueBefore = Math.min(progress.dueBefore, replica.stableOffset)
    if (
      dueBefore === deletion.doneBefore &&
      checked?.rules === this.#rulesOf(replica) &&
      !(await hasChanged(checked.views, replica.info))
    )
      return false
    queue.checked = queue.failure = undefined
    return dueBefore > replica.logStart
  }

  async #delete(queues: readonly Queue[], sampled: KafkaOffsets, signal: AbortSignal): Promise<void> {
    const { source } = this.#parts
    await source.refresh()
    const task = new Task(ACKED_RETENTION, { signal })
    await task.map(queues, (queue) => this.#sample(queue, sampled))
    const sources = queues.map(({ replica }) => replica.info)
    const indexed = await IndexedLetters.read(this.#letters, sources, signal)
    const kafka = await this.#kafkaOffsets(queues)
    await source.refresh()
    const kept = await Promise.all(queues.map((queue) => this.#trim(queue, kafka, indexed, task)))
    for (const [i, queue] of queues.entries())
      if (kept[i] !== undefined) await this.#deleteAround(queue, kept[i], kafka, signal).catch(asBrokerError)
  }

  /**
   * Checks the consumers and proposes the deletion in one turn, so that a concurrent seek or redrive wins.
   * @returns what is left for `#deleteAround`
   */
  async #trim(
    queue: Queue,
    kafka: KafkaOffsets,
    indexed: IndexedLetters,
    task: Task,
  ): Promise<Kept | undefined> {
    if (task.isDue()) await task.yield()
    const { replica, leader, progress } = queue
    const { info, logStart } = replica
    if (!leader.isCurrent) return undefined
    const { views, failure } = indexed.of(info)
    queue.failure = failure
    if (views === undefined) return undefined
    // Messages that have become due since the last sample may have dead letters that the index lacks.
    const checkedBefore = progress.dueBefore
    this.#sample(queue, kafka)
    queue.checked = { views, rules: this.#rulesOf(replica) }
    const before = Math.min(checkedBefore, replica.stableOffset, progress.dueBefore)
    const offsets = new Set(progress.stalled)
    for (const { originalOffset } of this.#letters.lettersOf(views, info))
      if (originalOffset >= logStart) offsets.add(originalOffset)
    let start = before
    for (const offset of offsets) start = Math.min(start, offset)
    if (start > logStart) {
      await leader.trim(start)
      this.#parts.logger.debug(
        { partition: info.name, from: logStart, to: start },
        'deleted finished messages',
      )
    }
    return start < before ? { offsets, before } : undefined
  }

  #deleteAround(queue: Queue, kept: Kept, kafka: KafkaOffsets, signal: AbortSignal): Promise<void> {
    let { before } = kept
    const dueBefore = (): number => {
      before = Math.min(before, queue.progress.dueBefore)
      this.#sample(queue, kafka)
      return Math.min(before, queue.progress.dueBefore)
    }
    return queue.deletion.run(kept.offsets, dueBefore, signal)
  }

  /** Returns true if the same consumer still holds the oldest message, so that the others need not be sampled. */
  #isStillHeld({ replica: { logStart }, leader, progress }: Queue): boolean {
    const { consumer, offset } = progress.hold
    if (consumer === undefined) return false
    const current = this.#parts.source.state.consumer(consumer.id)
    if (current === undefined || current.groupName !== consumer.groupName) return false
    return Math.max(offset, firstAwaited(leader, consumer.id)) <= logStart
  }

  #consumersOf({ topic }: PartitionInfo): readonly ConsumerInfo[] {
    const { state } = this.#parts.source
    return Array.from(state.consumersOf(topic), (id) => state.consumer(id)!)
  }

  /** Returns a text that changes when the same dead letters may keep other messages. */
  #rulesOf({ info }: PartitionReplica): string {
    return [...this.#parts.source.state.consumersOf(info.topic)].join()
  }
}

function holdOf({ progress, failure }: Queue): Hold {
  if (failure !== undefined) return { offset: 0, holder: `unchecked dead letters (${failure})` }
  return progress.hold
}
