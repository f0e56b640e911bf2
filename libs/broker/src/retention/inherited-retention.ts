import { isDeepStrictEqual } from 'node:util'
import type { BrokerStats } from '@sluice/contracts'
import { BrokerError, type TopicSettings } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import {
  type ConsumerInfo,
  hasRetention,
  inheritedLimitsOf,
  isWorkerGroup,
  type MetadataState,
  unreplacedConsumersOf,
} from '@sluice/metadata'
import type { Logger } from 'pino'
import type { DeadLetterIndex, IndexedLetter, LetterView } from '../dead-letters/dead-letter-index.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import { ReplicasBySetting } from '../metadata/replicas-by-setting.js'
import { abortedTailOf } from '../replica/aborted-batches.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import type { ReadBatches } from './batch-rewrites.js'
import { IndexedLetters } from './indexed-letters.js'
import { firstAwaited, type Hold } from './queue-progress.js'
import type { Retention } from './retention.js'
import { SparseDeletion } from './sparse-deletion.js'

interface InheritedRetentionParts {
  readonly retention: Pick<Retention, 'startUnder'>
  readonly letters: DeadLetterIndex
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly source: Pick<MetadataSource, 'state' | 'refresh'>
  readonly readBatches: ReadBatches
  readonly logger: Logger
}

/** What the metadata says about a topic. */
interface Rules {
  readonly limits: TopicSettings
  readonly workers: readonly ConsumerInfo[]
  readonly others: readonly ConsumerInfo[]
  readonly hasKafkaClients: boolean
}

/** A partition with inherited limits, during one term in which this broker leads it. */
interface Term {
  readonly leader: PartitionLeader
  readonly deletion: SparseDeletion
  limits: TopicSettings
  /** The messages before this offset exceed `limits`. */
  excessBefore: number
  /** The lowest offset that a seek or a redrive has reopened since the round's sample. */
  reopenedAt: number
  /** Set if the last deletion has left no work, and stays valid until its sample or the dead letters change. */
  checked?: { readonly summary: string; readonly views: readonly LetterView[] } | undefined
  /** What dead letters have held back at the last deletion. */
  letterHold?: Hold | undefined
  workerHold?: Hold | undefined
}

/** How far the consumers have finished the excess at one moment. */
interface Sample {
  readonly rules: Rules
  /** Before this offset, the worker groups need only the `stalled` messages and those of dead letters. */
  readonly before: number
  readonly stalled: ReadonlySet<number>
  /** Before this offset, messages can be deleted between others, because no consumer would miss them unreported. */
  readonly gapsBefore: number
}

const INHERITED_RETENTION = 'inherited retention'

/**
 * Enforces the limits that topics have copied from the cluster's default, in the partitions that this broker leads. They
 * stop at the first job that a worker group has not finished, and keep the messages of failed jobs. Whatever cannot be
 * checked is kept.
 *
 * As in `AckedRetention`, a round samples the groups first, then reads the dead letters, and deletes nothing that was
 * reopened meanwhile.
 */
export class InheritedRetention {
  readonly #parts: InheritedRetentionParts
  readonly #replicas: ReplicasBySetting<PartitionReplica>
  #terms = new Map<PartitionLeader, Term>()
  #known:
    | { readonly state: MetadataState; readonly version: number; readonly rules: Map<string, Rules> }
    | undefined
  #holds: NonNullable<BrokerStats['deletionHolds']> = []

  constructor(parts: InheritedRetentionParts) {
    this.#parts = parts
    this.#replicas = new ReplicasBySetting(parts.replicas, hasRetention)
  }

  /** What kept each partition above its limits in the last completed round. */
  get holds(): NonNullable<BrokerStats['deletionHolds']> {
    return this.#holds
  }

  /** @throws BrokerError if the metadata is unavailable */
  async enforce(signal: AbortSignal): Promise<void> {
    const task = new Task(INHERITED_RETENTION, { signal })
    const terms = await this.#ledTerms(task)
    const hasChanged = this.#parts.letters.changeDetector()
    const due: Term[] = []
    for (const term of terms) {
      if (task.isDue()) await task.yield()
      await this.#attempt(term, async () => {
        await this.#measure(term)
        if (await this.#isDue(term, hasChanged)) due.push(term)
      })
    }
    if (due.length > 0) await this.#delete(due, task, signal)
    this.#holds = terms.flatMap(describeHold)
  }

  async #ledTerms(task: Task): Promise<readonly Term[]> {
    const { source, readBatches } = this.#parts
    const terms = new Map<PartitionLeader, Term>()
    for (const replica of this.#replicas.of(source.state)) {
      if (task.isDue()) await task.yield()
      if (!replica.isLeading || !hasRetention(inheritedLimitsOf(source.state, replica.info.topic))) continue
      const leader = replica.leader()
      terms.set(leader, this.#terms.get(leader) ?? openTerm(leader, readBatches))
    }
    this.#terms = terms
    return [...terms.values()]
  }

  /** Skips the query while a worker group holds the known excess, so that a growing backlog is not scanned. */
  async #measure(term: Term): Promise<void> {
    const { source, retention } = this.#parts
    const { replica } = term.leader
    const limits = inheritedLimitsOf(source.state, replica.info.topic)
    if (!isDeepStrictEqual(limits, term.limits)) Object.assign(term, { limits, excessBefore: 0 })
    if (term.excessBefore > replica.logStart && this.#sample(term).before < term.excessBefore) return
    const start = await retention.startUnder(replica, limits, term.excessBefore)
    term.excessBefore = Math.max(term.excessBefore, start)
  }

  async #isDue(term: Term, hasChanged: ReturnType<DeadLetterIndex['changeDetector']>): Promise<boolean> {
    const { checked, leader } = term
    const { logStart, info } = leader.replica
    const sample = term.excessBefore > logStart ? this.#sample(term) : undefined
    if (sample === undefined) term.workerHold = undefined
    else if (
      checked?.summary === summaryOf(sample) &&
      term.reopenedAt === Infinity &&
      !(await hasChanged(checked.views, info))
    )
      return false
    term.checked = term.letterHold = undefined
    return sample !== undefined && sample.before > logStart
  }

  async #delete(terms: readonly Term[], task: Task, signal: AbortSignal): Promise<void> {
    const { source, letters } = this.#parts
    await source.refresh()
    const samples = await task.map(terms, (term) => {
      term.reopenedAt = Infinity
      return this.#sample(term)
    })
    const queues = terms.filter((_, i) => samples[i]!.rules.workers.length > 0)
    const sources = queues.map(({ leader }) => leader.replica.info)
    const indexed = await IndexedLetters.read(letters, sources, signal)
    if (queues.length > 0) await source.refresh()
    const rests = await Promise.all(
      terms.map((term, i) => this.#attempt(term, () => this.#trim(term, samples[i]!, indexed, task))),
    )
    for (const [i, term] of terms.entries())
      if (rests[i] !== undefined) await this.#attempt(term, () => rests[i]!(signal))
  }

  /**
   * Checks the groups and proposes the deletion in one turn, so that a concurrent seek or redrive wins.
   * @returns the deletion between the messages that must stay, if there are any
   */
  async #trim(
    term: Term,
    first: Sample,
    indexed: IndexedLetters,
    task: Task,
  ): Promise<((signal: AbortSignal) => Promise<void>) | undefined> {
    if (task.isDue()) await task.yield()
    const { leader, deletion } = term
    const { info, logStart } = leader.replica
    if (!leader.isCurrent) return undefined
    const { views, failure } = first.rules.workers.length > 0 ? indexed.of(info) : { views: [] }
    if (failure !== undefined) term.letterHold = { offset: 0, holder: `unchecked dead letters (${failure})` }
    if (views === undefined) return undefined
    const kept = new Set(first.stalled)
    let oldest: IndexedLetter | undefined
    for (const letter of this.#parts.letters.lettersOf(views, info)) {
      const offset = letter.originalOffset
      if (offset < logStart || offset >= first.before) continue
      kept.add(offset)
      if (offset < (oldest?.originalOffset ?? Infinity)) oldest = letter
    }
    const { before, gapsBefore } = this.#confirm(term, first)
    let start = before
    for (const offset of kept) start = Math.min(start, offset)
    if (start > logStart) {
      await leader.trim(start)
      this.#parts.logger.info(
        { partition: info.name, from: logStart, to: start },
        'deleted messages that exceeded the retention limits',
      )
    }
    if (start === before) return undefined
    if (oldest !== undefined && gapsBefore < before) term.letterHold = this.#holdOf(oldest)
    return async (signal) => {
      const hasGaps = start < gapsBefore
      if (hasGaps) await deletion.run(kept, () => this.#confirm(term, first).gapsBefore, signal)
      if (!hasGaps || deletion.doneBefore === first.gapsBefore)
        term.checked = { summary: summaryOf(first), views }
    }
  }

  /** Returns what an earlier sample still permits. A group that has joined since may have dead letters that the index lacks. */
  #confirm(term: Term, first: Sample): Pick<Sample, 'before' | 'gapsBefore'> {
    const now = this.#sample(term)
    if (idsOf(now.rules.workers) !== idsOf(first.rules.workers)) return { before: 0, gapsBefore: 0 }
    const before = Math.min(first.before, now.before, term.reopenedAt)
    return { before, gapsBefore: Math.min(before, first.gapsBefore, now.gapsBefore) }
  }

  /** Also records the worker group that holds the excess. */
  #sample(term: Term): Sample {
    const { leader } = term
    const { info, stableOffset } = leader.replica
    const rules = this.#rulesOf(info.topic)
    const stalled = new Set<number>()
    let before = isDeepStrictEqual(rules.limits, term.limits) ? Math.min(term.excessBefore, stableOffset) : 0
    term.workerHold = undefined
    for (const { id, groupName } of rules.workers) {
      const awaited = firstAwaited(leader, id, stalled)
      const offset = leader.projection.firstUnfinished(id)
      // A group whose jobs are only stalled is named unless another keeps all later messages.
      if (awaited < before || (offset < before && term.workerHold === undefined))
        term.workerHold = { offset, holder: `group ${groupName!}` }
      before = Math.min(before, awaited)
    }
    let gapsBefore = rules.hasKafkaClients || rules.workers.length === 0 ? 0 : before
    for (const { id } of gapsBefore === 0 ? [] : rules.others)
      gapsBefore = Math.min(gapsBefore, leader.projection.firstUnfinished(id))
    return { rules, before, stalled, gapsBefore }
  }

  #rulesOf(topic: string): Rules {
    const { state } = this.#parts.source
    if (this.#known?.state !== state || this.#known.version !== state.topicsVersion)
      this.#known = { state, version: state.topicsVersion, rules: new Map() }
    return this.#known.rules.getOrInsertComputed(topic, () => {
      const consumers = unreplacedConsumersOf(state, topic)
      return {
        limits: inheritedLimitsOf(state, topic),
        workers: consumers.filter((consumer) => isWorkerGroup(consumer)),
        others: consumers.filter((consumer) => !isWorkerGroup(consumer)),
        hasKafkaClients: state.topic(topic)?.fixedPartitions === true,
      }
    })
  }

  #holdOf({ topic, consumerId, originalOffset }: IndexedLetter): Hold {
    const { state } = this.#parts.source
    const name = (state.successorOf(topic, consumerId) ?? state.consumer(consumerId))?.groupName
    const owner = name === undefined ? `consumer ${consumerId}` : `group ${name}`
    return { offset: originalOffset, holder: `a failed job of ${owner}` }
  }

  /** A BrokerError, for example after a leader change, is routine. The next round retries in any case. */
  async #attempt<Result>({ leader }: Term, step: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return await step()
    } catch (err) {
      if (!(err instanceof BrokerError))
        this.#parts.logger.warn({ err, partition: leader.replica.info.name }, 'could not enforce retention')
      return undefined
    }
  }
}

function openTerm(leader: PartitionLeader, readBatches: ReadBatches): Term {
  const deletion = new SparseDeletion(leader, readBatches)
  const term: Term = { leader, deletion, limits: {}, excessBefore: 0, reopenedAt: Infinity }
  // Samples alone would miss a job that is reopened and fails again between two of them.
  leader.projection.onReopen((_, offset) => {
    term.reopenedAt = Math.min(term.reopenedAt, offset)
  })
  return term
}

function describeHold({ leader, letterHold, workerHold }: Term): NonNullable<BrokerStats['deletionHolds']> {
  const { replica } = leader
  const hold = letterHold ?? workerHold
  if (hold === undefined) return []
  const offset = Math.max(hold.offset, replica.logStart)
  if (offset >= abortedTailOf(replica).from) return []
  return [{ groupId: replica.info.groupId, offset, holder: hold.holder, exceedsDefault: true }]
}

/** Returns a text that changes when the same dead letters may keep other messages. */
function summaryOf({ rules, before, gapsBefore, stalled }: Sample): string {
  return [before, gapsBefore, stalled.size, idsOf(rules.workers), idsOf(rules.others)].join(' ')
}

function idsOf(consumers: readonly ConsumerInfo[]): string {
  return consumers.map(({ id }) => id).join()
}
