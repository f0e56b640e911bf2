import {
  BrokerError,
  isMovedBatch,
  type Origin,
  originOf,
  readBatchHeader,
  recordSteps,
} from '@sluice/domain'
import { type Clock, expiryTime, Task } from '@sluice/foundation'
import {
  ERASED_RUNS_MAX,
  erasedOf,
  expiredRetentionMsOf,
  failureRetentionMsOf,
  groupFailureRetentionMsOf,
  groupLetterRetentionMsOf,
  type MetadataState,
  settingsForTrimming,
  type TopicInfo,
} from '@sluice/metadata'
import { arrivalOf, BatchCompactor } from '@sluice/partition'
import type { DeadLetterIndex } from '../dead-letters/dead-letter-index.js'
import { removeLetters, type StaleLetterParts } from '../dead-letters/stale-letters.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { canRewrite, type ReadBatches, rewrite, stablePages, type StoredBatch } from './batch-rewrites.js'
import { stableEndOf } from './stable-batches.js'

interface ExpiredRetentionParts extends StaleLetterParts {
  readonly source: Pick<MetadataSource, 'state' | 'propose' | 'refresh'>
  readonly letters: Pick<DeadLetterIndex, 'topicsOf'>
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly readBatches: ReadBatches
  readonly clock: Clock
  /** `expired_retention_ms` keeps a batch for this long, because it holds the idempotency keys of its moves. */
  readonly periodMsMin: number
}

/** The retention periods that apply to one dead-letter partition. */
interface Rules {
  readonly periodsMs: Set<number>
  /** The period that the topic has from its groups. It also covers the dead letters of deleted groups. */
  readonly longestMs: number | undefined
  /** Changes whenever a dead letter that was passed may have got a period. */
  version: string
}

/** Walks a dead-letter partition for one period, as its batches reach that age. */
interface Pass extends Pick<Rules, 'longestMs'> {
  readonly periodMs: number
  next: number
  /** When the batch at `next` arrived, if it was too young. */
  arrivedAt: number
}

interface Letter {
  readonly offset: number
  readonly origin: Origin
}

interface DueBatch extends StoredBatch {
  readonly expired: readonly number[]
}

/** Pages of about 1 MiB per pass and round. */
const PAGES_MAX = 256
/** Leaves room for redrives and discards. */
const RUNS_MAX = ERASED_RUNS_MAX - 1024
const NO_KEYS = { offsetOf: () => undefined }

/**
 * Enforces `expired_retention_ms` and `dead_letter_retention_ms` in the dead-letter partitions that this broker leads. It removes dead letters as a discard
 * does, which keeps all counts exact. Those behind an older dead letter are also compacted away, to free their space.
 */
export class ExpiredRetention {
  readonly #parts: ExpiredRetentionParts
  readonly #terms = new WeakMap<PartitionLeader, { readonly version: string; readonly passes: Pass[] }>()
  #known:
    | { readonly state: MetadataState; readonly version: number; readonly rules: Map<number, Rules> }
    | undefined

  constructor(parts: ExpiredRetentionParts) {
    this.#parts = parts
  }

  /** After a failure, the next round continues. */
  async enforce(signal: AbortSignal): Promise<void> {
    for (const [groupId, rules] of this.#rules()) {
      const replica = this.#parts.replicas.get(groupId)
      if (replica?.isLeading !== true) continue
      await this.#runPasses(replica.leader(), rules, signal).catch((error: unknown) => {
        if (!(error instanceof BrokerError)) throw error
      })
    }
  }

  /** By Raft group id. */
  #rules(): ReadonlyMap<number, Rules> {
    const { source, letters } = this.#parts
    const { state } = source
    if (this.#known?.state === state && this.#known.version === state.topicsVersion) return this.#known.rules
    const rules = new Map<number, Rules>()
    const add = (letterTopic: TopicInfo, periodsMs: readonly number[], version: string): void => {
      // The topic's own retention enforces a period more cheaply.
      const trimmedMs = settingsForTrimming(letterTopic).retentionMs ?? Infinity
      const shorterMs = periodsMs.filter((periodMs) => periodMs < trimmedMs)
      const longestMs = groupLetterRetentionMsOf(letterTopic)
      for (const { groupId } of shorterMs.length === 0 ? [] : letterTopic.partitions) {
        const own = rules.get(groupId) ?? { periodsMs: new Set(), longestMs, version: `${longestMs} ` }
        for (const periodMs of shorterMs) own.periodsMs.add(periodMs)
        own.version += `${version} ${shorterMs.join()} `
        rules.set(groupId, own)
      }
    }
    for (const info of state.topics()) {
      const { name: topic } = info
      const longestMs = groupLetterRetentionMsOf(info)
      if (longestMs !== undefined) add(info, [longestMs], '')
      const consumers = Array.from(state.consumersOf(topic), (id) => state.consumer(id)!)
      const owners = consumers.filter(
        ({ leases, groupName }) => (groupName ?? leases?.expiredRetentionMs) !== undefined,
      )
      for (const letterTopic of owners.length === 0 ? [] : letters.topicsOf({ topic })) {
        const periodsMs = owners.map((owner) => [
          this.#atLeastMin(owner.leases?.expiredRetentionMs),
          groupFailureRetentionMsOf(owner, letterTopic),
        ])
        const version = owners.map(({ id, isPaused }, i) => [id, periodsMs[i], isPaused].join()).join(' ')
        add(
          letterTopic,
          periodsMs.flat().filter((periodMs) => periodMs !== undefined),
          version,
        )
      }
    }
    this.#known = { state, version: state.topicsVersion, rules }
    return rules
  }

  async #runPasses(
    leader: PartitionLeader,
    { periodsMs, longestMs, version }: Rules,
    signal: AbortSignal,
  ): Promise<void> {
    const { replica } = leader
    if (this.#terms.get(leader)?.version !== version) {
      const passes = Array.from(periodsMs, (periodMs) => ({ periodMs, longestMs, next: 0, arrivedAt: 0 }))
      this.#terms.set(leader, { version, passes })
    }
    const { passes } = this.#terms.get(leader)!
    // A pass that rewrites batches ends the round, so the passes take turns.
    for (let count = 0; count < passes.length && canRewrite(replica); count++) {
      const pass = passes.shift()!
      passes.push(pass)
      const { periodMs } = pass
      const arrivedBy = (expiryTime(this.#parts.clock, periodMs) ?? -Infinity) - periodMs
      if (Math.max(pass.next, replica.logStart) < stableEndOf(replica) && pass.arrivedAt <= arrivedBy)
        await rewrite(replica, () => this.#advance(leader, pass, arrivedBy, signal))
    }
  }

  async #advance(leader: PartitionLeader, pass: Pass, arrivedBy: number, signal: AbortSignal): Promise<void> {
    const { replica } = leader
    // A restarted broker can lead a partition before it has replayed the change that raised a period.
    await this.#parts.source.refresh()
    // The previous batch is read again, so that successive rounds do not leave an empty batch each.
    const from = Math.max(pass.next - 1, replica.logStart)
    const task = new Task('retention of expired jobs', { signal })
    let pageCount = 0
    for await (const page of stablePages(replica, this.#parts.readBatches, from)) {
      const young = page.find(({ bytes, end }) => end > pass.next && arrivalOf(bytes) > arrivedBy)
      const old = young === undefined ? page : page.slice(0, page.indexOf(young))
      const letters = await task.run(lettersOf(old, pass.next))
      // The period may change back before the next round, which would then not return to these batches.
      const topic = this.#parts.source.state.topic(replica.info.topic)
      if (topic === undefined || groupLetterRetentionMsOf(topic) !== pass.longestMs) return
      const due = old.map((batch, i) => ({ ...batch, expired: this.#dueOffsets(letters[i]!, topic, pass) }))
      if (!(await this.#delete(leader, due, task))) return
      pass.next = due.at(-1)?.end ?? pass.next
      pass.arrivedAt = young === undefined ? 0 : arrivalOf(young.bytes)
      if (young !== undefined || ++pageCount === PAGES_MAX) return
    }
  }

  /** The removal must be proposed in the same turn, because a period can be raised. */
  #dueOffsets(
    letters: readonly Letter[],
    topic: TopicInfo,
    { periodMs, longestMs = Infinity }: Pass,
  ): readonly number[] {
    const due =
      longestMs <= periodMs
        ? letters
        : letters.filter(({ origin }) => this.#periodMsOf(origin, topic) <= periodMs)
    return due.map(({ offset }) => offset)
  }

  #periodMsOf(origin: Origin, letterTopic: TopicInfo): number {
    const { state } = this.#parts.source
    const expiredMs = origin.hasExpired === true ? expiredRetentionMsOf(state, origin) : undefined
    const failedMs = failureRetentionMsOf(state, origin, letterTopic)
    return Math.min(this.#atLeastMin(expiredMs) ?? Infinity, failedMs ?? Infinity)
  }

  #atLeastMin(periodMs: number | undefined): number | undefined {
    return periodMs === undefined ? undefined : Math.max(periodMs, this.#parts.periodMsMin)
  }

  /** Returns false if some of the dead letters, or their bytes, must stay for now. */
  async #delete(leader: PartitionLeader, batches: readonly DueBatch[], task: Task): Promise<boolean> {
    const { replica } = leader
    const partition = this.#parts.source.state.partitionByGroup(replica.info.groupId)
    if (partition === undefined) return false
    const erased = erasedOf(partition).from(replica.logStart)
    const offsets = batches
      .flatMap(({ expired }) => expired)
      .filter((offset) => offset >= replica.logStart && !erased.has(offset))
    const isFull = offsets.length > 0 && erased.with(offsets).runs.length > RUNS_MAX
    if (isFull && offsets[0] !== erased.firstKept(replica.logStart)) return false
    await removeLetters(this.#parts, partition.groupId, replica.logStart, offsets)
    const retained = batches.filter(({ end }) => end > replica.logStart)
    for (const replacement of await task.run(replacementsOf(retained))) {
      if (replica.shortageFor('reclamation') !== undefined) return false
      await leader.compact(replacement)
    }
    return true
  }
}

/** Returns the dead letters in each batch that ends after `from`. */
function* lettersOf(batches: readonly StoredBatch[], from: number): Generator<number, readonly Letter[][]> {
  const lists: Letter[][] = []
  for (const { bytes, end, isAborted } of batches) {
    const letters: Letter[] = []
    lists.push(letters)
    if (isAborted || end <= from) continue
    const movedOffset = isMovedBatch(bytes) ? readBatchHeader(bytes).baseOffset : undefined
    yield* recordSteps(bytes, (record) => {
      const origin = originOf(record, record.offset === movedOffset)
      if (origin !== undefined) letters.push({ offset: record.offset, origin })
    })
  }
  return lists
}

/** Leaves the batches of other dead letters as they are. */
function* replacementsOf(batches: readonly DueBatch[]): Generator<number, readonly Uint8Array[]> {
  const compactor = new BatchCompactor(NO_KEYS)
  const made: (Uint8Array | undefined)[] = []
  for (const { bytes, expired } of batches) {
    const gone = new Set(expired)
    const stays = gone.size === 0 && readBatchHeader(bytes).recordCount > 0
    made.push(
      stays
        ? compactor.finish()
        : yield* compactor.add(bytes, { only: { has: (offset) => !gone.has(offset) } }),
    )
  }
  return [...made, compactor.finish()].filter((batch) => batch !== undefined)
}
