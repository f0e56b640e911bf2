import { createHash } from 'node:crypto'
import { GROUP_LOG, isInternalTopic } from '@sluice/domain'
import {
  hasRetention,
  type MetadataSnapshot,
  type StoredPartition,
  tombstoneRetentionMsOf,
  type StoredTopic,
} from '@sluice/metadata'
import { BackupError, type PartitionEntry } from '../manifest.js'
import {
  backupMetadata,
  deadLetterTopics,
  deletedTopics,
  finishedTakeover,
  partitionIds,
  withoutClients,
} from './backup-metadata.js'
import { PartitionDeletedError } from './cluster-reader.js'
import { CommitPauses } from './commit-pauses.js'
import { type CopyParts, type EarlierPartition, PartitionCopy } from './partition-copy.js'

export interface ClusterCopyParts extends CopyParts {
  /** Receives the reason why the passes are repeated. */
  readonly onRetry?: (obstacle: string) => void
}

export interface CopiedCluster {
  readonly metadata: MetadataSnapshot
  readonly partitions: readonly PartitionEntry[]
  /** The size of the files that were taken from the earlier backup. */
  readonly reusedBytes: number
  /** True if the cluster is too old to pause commits, so that the copy may have a part of a transaction. */
  readonly mayBeTorn: boolean
}

/** The metadata before the first pass of a round, after its second pass, and after its last pass. */
interface Readings {
  readonly before: MetadataSnapshot
  readonly middle: MetadataSnapshot
  readonly after: MetadataSnapshot
}

interface Round extends Readings, Pick<CopiedCluster, 'mayBeTorn'> {
  readonly obstacle: string | undefined
}

type Step = (copy: PartitionCopy) => Promise<unknown>
type Pass = (topics: readonly StoredTopic[], step: Step) => Promise<void>

const PARTITIONS_AT_ONCE = 4
/** A further round copies only the messages that have arrived since the one before. */
const ROUNDS_MAX = 10
const CATCH_UPS_MAX = 5
/** After a pass that is this short, the messages that have arrived meanwhile are copied during the pause. */
const CAUGHT_UP_MS = 500

/**
 * Copies a running cluster. Whatever moves a message writes its target before it updates its source, so each pass over
 * all partitions captures only things whose targets a later pass captures (ADR 32):
 *
 * 1. start offsets and erased messages, which a redrive changes after it has reopened a lease or republished a message;
 * 2. cursors, leases, schedule logs and Kafka's group log, which change after a message is stored or dead-lettered;
 * 3. end offsets.
 *
 * The first pass also copies most batches, and the second is followed by the metadata. The third copies the remaining
 * batches, and the deduplication state at the end offsets.
 */
export class ClusterCopy {
  readonly #parts: ClusterCopyParts
  readonly #earlier: ReadonlyMap<number, EarlierPartition>
  readonly #copies = new Map<number, PartitionCopy>()
  readonly #pauses: CommitPauses
  #history = ''

  /** @param earlier the partitions of the backup to build on, by id */
  constructor(parts: ClusterCopyParts, earlier: ReadonlyMap<number, EarlierPartition>) {
    this.#parts = parts
    this.#earlier = earlier
    this.#pauses = new CommitPauses(parts.reader)
  }

  /** @throws BackupError, SluiceError */
  async run(): Promise<CopiedCluster> {
    let before = withoutClients(await this.#parts.reader.metadata())
    this.#history = historyOf(before)
    for (let round = 1; ; round++) {
      const { obstacle, mayBeTorn, ...readings } = await this.#round(before)
      if (historyOf(readings.after) !== this.#history)
        throw new BackupError('the cluster was recovered or replaced during the backup: run the backup again')
      if (obstacle === undefined) return { ...(await this.#finish(readings)), mayBeTorn }
      if (round === ROUNDS_MAX)
        throw new BackupError(
          `no consistent backup after ${ROUNDS_MAX} attempts, because ${obstacle}: run the backup again when that has ended`,
        )
      this.#parts.onRetry?.(obstacle)
      before = readings.after
    }
  }

  async #round(before: MetadataSnapshot): Promise<Round> {
    const { reader } = this.#parts
    const unread = new Set<number>()
    const pass: Pass = async (topics, step) => {
      for (const groupId of await this.#pass(topics, step)) unread.add(groupId)
    }
    // Dead letters come last, which leaves a redrive the least time to remove one before the third pass copies it.
    const [deadBefore, othersBefore] = splitTopics(before.topics, deadLetterTopics([before], before))
    for (const topics of [othersBefore, deadBefore]) await pass(topics, (copy) => copy.copyMessages())
    const starts = new Map(Array.from(this.#copies, ([groupId, { start }]) => [groupId, start]))
    await pass(before.topics.filter(isPublic), (copy) => copy.copyConsumers())
    // The later that a schedule log is captured, the fewer of its messages are released again after a restore.
    const [groupLog, scheduleLogs] = splitTopics(
      before.topics.filter((topic) => !isPublic(topic)),
      new Set([GROUP_LOG]),
    )
    await pass(scheduleLogs, (copy) => copy.copyToEnd())
    const { middle, tear, mayBeTorn } = await this.#copyEnds(before, groupLog, pass)
    const readings = { before, middle, after: withoutClients(await reader.metadata()) }
    // Without a group log, there has never been a transaction.
    const hasCoordinators = hasGroupLog(readings.after)
    return {
      ...readings,
      mayBeTorn: hasCoordinators && mayBeTorn,
      obstacle:
        this.#lostStart(readings, starts) ??
        this.#lostPartition(readings, unread) ??
        finishedTakeover(before, middle) ??
        (hasCoordinators ? tear : undefined),
    }
  }

  /**
   * Captures the group log, the metadata, and then the end of every topic. Commits are paused until the last topic with
   * transactions is captured (ADR 60). `tear` describes why the copy may still have only a part of a transaction.
   */
  async #copyEnds(
    before: MetadataSnapshot,
    groupLog: readonly StoredTopic[],
    pass: Pass,
  ): Promise<{
    readonly middle: MetadataSnapshot
    readonly tear: string | undefined
    readonly mayBeTorn: boolean
  }> {
    const toEnd = (copy: PartitionCopy): Promise<void> => copy.copyToEnd()
    if (groupLog.length > 0)
      await this.#catchUp([...groupLog, ...this.#endOrder(before, before).paused.flat()], pass)
    const { result, pause } = await this.#pauses.during(async () => {
      await pass(groupLog, toEnd)
      const middle = await this.#parts.reader.metadata()
      const { paused, later } = this.#endOrder(before, middle)
      for (const topics of paused) await pass(topics, toEnd)
      return { middle, later }
    })
    const { middle, later } = result
    for (const topics of later) await pass(topics, toEnd)
    if (pause === 'unavailable') return { middle, tear: undefined, mayBeTorn: true }
    // A group log that is created during the round is left out, with the offsets that transactions have committed.
    const unprotected =
      groupLog.length === 0 && hasGroupLog(middle) ? middle.topics.filter(isPublic) : later.flat()
    const first = unprotected.find((topic) => this.#mayHaveTransactions(topic))
    const tear =
      pause === 'interrupted'
        ? 'the pause of transaction commits keeps ending early'
        : first && `${first.name} is receiving its first transactions`
    return { middle, tear, mayBeTorn: false }
  }

  /**
   * Orders the topics of the third pass. Dead letters come first, so that the backup has the messages that they refer to.
   */
  #endOrder(
    before: MetadataSnapshot,
    middle: MetadataSnapshot,
  ): Readonly<Record<'paused' | 'later', readonly (readonly StoredTopic[])[]>> {
    const [dead, others] = splitTopics(
      middle.topics.filter(isPublic),
      deadLetterTopics([before, middle], middle),
    )
    const mayHaveTransactions = (topic: StoredTopic): boolean => this.#mayHaveTransactions(topic)
    if (!hasGroupLog(middle) || ![...dead, ...others].some(mayHaveTransactions))
      return { paused: [], later: [dead, others] }
    return {
      paused: [dead, others.filter(mayHaveTransactions)],
      later: [others.filter((topic) => !mayHaveTransactions(topic))],
    }
  }

  #mayHaveTransactions({ partitions }: StoredTopic): boolean {
    return partitions.some(({ groupId }) => this.#copies.get(groupId)?.mayHaveTransactions !== false)
  }

  /** Copies new messages until few are left, which keeps the pause short. */
  async #catchUp(topics: readonly StoredTopic[], pass: Pass): Promise<void> {
    const { clock } = this.#parts
    for (let count = 0; count < CATCH_UPS_MAX; count++) {
      const startedAt = clock.monotonic()
      await pass(topics, (copy) => copy.catchUp())
      if (clock.monotonic() - startedAt < CAUGHT_UP_MS) return
    }
  }

  /** Runs a step for every partition of the topics, and returns the ids of those that turn out to be deleted. */
  async #pass(topics: readonly StoredTopic[], step: Step): Promise<readonly number[]> {
    const waiting = topics.flatMap((topic) => topic.partitions.map((info) => ({ topic, info }))).reverse()
    const deleted: number[] = []
    const work = async (): Promise<void> => {
      for (let next = waiting.pop(); next !== undefined; next = waiting.pop())
        try {
          await step(await this.#copyOf(next.topic, next.info))
        } catch (error) {
          deleted.push(next.info.groupId)
          if (error instanceof PartitionDeletedError) continue
          waiting.length = 0
          throw error
        }
    }
    for (const result of await Promise.allSettled(Array.from({ length: PARTITIONS_AT_ONCE }, work)))
      if (result.status === 'rejected') throw result.reason
    return deleted
  }

  async #copyOf(topic: StoredTopic, info: StoredPartition): Promise<PartitionCopy> {
    const known = this.#copies.get(info.groupId)
    const copy = known ?? new PartitionCopy(info, this.#parts)
    this.#copies.set(info.groupId, copy)
    copy.tombstoneRetentionMs = tombstoneRetentionMsOf(topic.settings)
    const earlier = this.#earlier.get(info.groupId)
    if (known === undefined && earlier !== undefined) await copy.continueFrom(earlier, this.#history)
    return copy
  }

  /** Describes messages that were deleted between the passes before they were copied, unless retention deleted them. */
  #lostStart({ before, middle, after }: Readings, starts: ReadonlyMap<number, number>): string | undefined {
    const dead = deadLetterTopics([before, middle], after)
    for (const topic of middle.topics.filter(isPublic))
      for (const { groupId, name } of topic.partitions) {
        const copy = this.#copies.get(groupId)!
        const mayExpire = hasRetention(topic.settings) && !dead.has(topic.name) && !copy.hasDeadLetters
        if (copy.start > (starts.get(groupId) ?? 0) && !mayExpire)
          return `new messages of ${name} are being redriven or deleted`
      }
    return undefined
  }

  /** Describes a change during the round that may have taken a message away from both its source and its target. */
  #lostPartition({ before, middle, after }: Readings, unread: ReadonlySet<number>): string | undefined {
    if (after.settings.featureLevel !== middle.settings.featureLevel)
      return 'the feature level is being raised'
    const left = partitionIds(after)
    const dead = deadLetterTopics([before, middle], after)
    const deadTopic = deletedTopics(before, after).find((name) => dead.has(name))
    if (deadTopic !== undefined) return `the dead-letter topic ${deadTopic} is being deleted`
    for (const { groupId, name } of [before, middle].flatMap(({ topics }) =>
      topics.flatMap(({ partitions }) => partitions),
    ))
      if (left.has(groupId) ? unread.has(groupId) : this.#copies.get(groupId)?.hasDeadLetters === true)
        return `${name} is being deleted`
    const shrunk = middle.topics.find(
      ({ partitions }) =>
        left.has(partitions[0]!.groupId) && partitions.some(({ groupId }) => !left.has(groupId)),
    )
    return shrunk && `partitions of ${shrunk.name} are being removed`
  }

  async #finish({ before, middle, after }: Readings): Promise<Omit<CopiedCluster, 'mayBeTorn'>> {
    const metadata = backupMetadata(before, middle, after, this.#parts.clock.now())
    const kept = partitionIds(metadata)
    const partitions: PartitionEntry[] = []
    let reusedBytes = 0
    for (const [groupId, copy] of this.#copies)
      if (kept.has(groupId)) {
        partitions.push(await copy.finish())
        reusedBytes += copy.reusedBytes
      } else await copy.remove()
    return { metadata, partitions, reusedBytes }
  }
}

function splitTopics(
  topics: readonly StoredTopic[],
  names: ReadonlySet<string>,
): readonly [StoredTopic[], StoredTopic[]] {
  return [topics.filter(({ name }) => names.has(name)), topics.filter(({ name }) => !names.has(name))]
}

function hasGroupLog({ topics }: MetadataSnapshot): boolean {
  return topics.some(({ name }) => name === GROUP_LOG)
}

function isPublic({ name }: StoredTopic): boolean {
  return !isInternalTopic(name)
}

/** Identifies a cluster and its forced recoveries, which can replace committed messages. */
export function historyOf({ clusterId, recoveries = [] }: MetadataSnapshot): string {
  return createHash('sha256')
    .update(JSON.stringify([clusterId, recoveries]))
    .digest('hex')
}
