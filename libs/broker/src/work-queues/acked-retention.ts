import type { BrokerStats } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { ConsumerInfo, PartitionInfo, TopicInfo } from '@sluice/metadata'
import type { Logger } from 'pino'
import type { MetadataSource } from '../metadata/metadata-source.js'
import { abortedTailOf } from '../replica/aborted-batches.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { ReplicasBySetting } from '../metadata/replicas-by-setting.js'
import { DeadLetterIndex, type DeadLetterIndexParts, type IndexedLetter } from './dead-letter-index.js'
import { type Hold, QueueProgress, type Readers } from './queue-progress.js'

type KafkaOffsets = ReadonlyMap<number, Readers['kafka']>

interface AckedRetentionParts extends DeadLetterIndexParts {
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly source: Pick<MetadataSource, 'state' | 'refresh'>
  /** Returns the lowest committed offset of Kafka groups, by Raft group id. @throws if a coordinator is unreachable */
  readonly kafkaOffsets: (partitions: readonly PartitionInfo[]) => Promise<KafkaOffsets>
  readonly periodMsMin: number
  readonly logger: Logger
}

/** A partition of a work queue, during one term in which this broker leads it. */
interface Queue {
  readonly replica: PartitionReplica
  readonly leader: PartitionLeader
  readonly progress: QueueProgress
  /** The dead letter that limited the last deletion. */
  letter?: IndexedLetter | undefined
  /** Why the last deletion could not check the dead letters. */
  failure?: string | undefined
}

/** The outcome of indexing each dead-letter partition in one round, by Raft group id. */
type Indexed = ReadonlyMap<number, 'complete' | BrokerError>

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
    this.#letters = new DeadLetterIndex(parts)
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
    for (const queue of movable) {
      const { topic, groupId } = queue.replica.info
      if (grouped.has(topic) || kafka.has(groupId)) this.#sample(queue, kafka)
      else queue.progress.restart()
    }
    const isDue = await Promise.all(queues.map((queue) => this.#isDue(queue)))
    const due = queues.filter((_, i) => isDue[i])
    if (due.length > 0) await this.#delete(due, kafka, signal)
    this.#holds = queues.flatMap((queue) => {
      const { info, logStart } = queue.replica
      const { holder, offset: held } = holdOf(queue)
      const offset = Math.max(held, logStart)
      return offset < abortedTailOf(queue.replica).from ? [{ groupId: info.groupId, offset, holder }] : []
    })
  }

  #ledQueues(): readonly Queue[] {
    const { source } = this.#parts
    const isGroup = (id: number): boolean => source.state.consumer(id)?.groupName !== undefined
    const known = this.#queues
    this.#queues = new Map()
    for (const replica of this.#replicas.of(source.state)) {
      if (!replica.isLeading || replica.logStart === replica.nextOffset) continue
      const leader = replica.leader()
      const queue = known.get(leader) ?? {
        replica,
        leader,
        progress: new QueueProgress(leader.projection, isGroup),
      }
      this.#queues.set(leader, queue)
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

  async #isDue(queue: Queue): Promise<boolean> {
    const { replica, progress, letter } = queue
    if (letter?.originalOffset === replica.logStart && (await this.#letters.remains(letter))) return false
    queue.letter = undefined
    queue.failure = undefined
    return Math.min(progress.dueBefore, replica.stableOffset) > replica.logStart
  }

  async #delete(queues: readonly Queue[], sampled: KafkaOffsets, signal: AbortSignal): Promise<void> {
    const { source } = this.#parts
    await source.refresh()
    for (const queue of queues) this.#sample(queue, sampled)
    const indexed = await this.#indexDeadLetters(queues, signal)
    const kafka = await this.#kafkaOffsets(queues)
    await source.refresh()
    await Promise.all(queues.map((queue) => this.#trim(queue, kafka, indexed)))
  }

  async #indexDeadLetters(queues: readonly Queue[], signal: AbortSignal): Promise<Indexed> {
    const indexed = new Map<number, 'complete' | BrokerError>()
    for (const topic of new Set(queues.flatMap(({ replica }) => this.#deadLetterTopicsOf(replica.info)))) {
      signal.throwIfAborted()
      const outcome = await this.#letters.update(topic, signal).then(() => 'complete' as const, asBrokerError)
      for (const { groupId } of topic.partitions) indexed.set(groupId, outcome)
    }
    return indexed
  }

  /** Checks the consumers and proposes the deletion in one turn, so that a concurrent seek or redrive wins. */
  async #trim(queue: Queue, kafka: KafkaOffsets, indexed: Indexed): Promise<void> {
    const { replica, leader, progress } = queue
    const { info, logStart } = replica
    if (!leader.isCurrent) return
    const partitions = this.#deadLetterTopicsOf(info).flatMap((topic) => topic.partitions)
    for (const { groupId } of partitions) {
      const outcome = indexed.get(groupId)
      if (outcome === 'complete') continue
      queue.failure = outcome?.message
      return
    }
    // Messages that have become due since the last sample may have dead letters that the index lacks.
    const checkedBefore = progress.dueBefore
    this.#sample(queue, kafka)
    queue.letter = this.#letters.oldest(partitions, info, logStart)
    const start = Math.min(
      checkedBefore,
      replica.stableOffset,
      progress.dueBefore,
      queue.letter?.originalOffset ?? Infinity,
    )
    if (start <= logStart) return
    await leader.trim(start)
    this.#parts.logger.debug({ partition: info.name, from: logStart, to: start }, 'deleted finished messages')
  }

  /** Returns true if the same consumer still holds the oldest message, so that the others need not be sampled. */
  #isStillHeld({ replica: { logStart }, leader, progress }: Queue): boolean {
    const { consumer, offset } = progress.hold
    if (consumer === undefined) return false
    const current = this.#parts.source.state.consumer(consumer.id)
    if (current === undefined || current.groupName !== consumer.groupName) return false
    return Math.max(offset, leader.projection.firstUnfinished(consumer.id)) <= logStart
  }

  #consumersOf({ topic }: PartitionInfo): readonly ConsumerInfo[] {
    const { state } = this.#parts.source
    return Array.from(state.consumersOf(topic), (id) => state.consumer(id)!)
  }

  #deadLetterTopicsOf(info: PartitionInfo): readonly TopicInfo[] {
    const { state } = this.#parts.source
    // A change of the dead-letter topic below feature level 6 left no record, so the default one is always included.
    const names = new Set([`${info.topic}.dead`, ...(state.topic(info.topic)?.formerDeadLetterTopics ?? [])])
    for (const { leases } of this.#consumersOf(info))
      if (leases !== undefined) names.add(leases.deadLetterTopic)
    // Version 0.3.0 allowed dead letters in their own topic. They cannot be redriven.
    names.delete(info.topic)
    return [...names].flatMap((name) => state.topic(name) ?? [])
  }
}

function holdOf({ progress, letter, failure }: Queue): Hold {
  if (failure !== undefined) return { offset: 0, holder: `unchecked dead letters (${failure})` }
  if (letter === undefined || progress.hold.offset < letter.originalOffset) return progress.hold
  const holder = `the dead letter at offset ${letter.offset} of ${letter.partition.name}`
  return { offset: letter.originalOffset, holder }
}

function asBrokerError(error: unknown): BrokerError {
  if (error instanceof BrokerError) return error
  throw error
}
