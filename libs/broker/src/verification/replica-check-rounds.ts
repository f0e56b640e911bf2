import type { Random } from '@sluice/foundation'
import type { Logger } from 'pino'
import type { BrokerConfig } from '../config.js'
import type { RangeCalls } from '../copying/range-calls.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { ReplicaCheck } from './replica-check.js'
import { CheckCycle } from './check-cycle.js'

type CheckedReplica = Pick<PartitionReplica, 'info' | 'isLeading' | 'logStart' | 'flushedOffset'>

export interface ReplicaCheckRoundsParts {
  readonly check: Pick<ReplicaCheck, 'check'>
  readonly ranges: Pick<RangeCalls, 'batchAt'>
  readonly replicas: () => Iterable<CheckedReplica>
  readonly config: Pick<BrokerConfig, 'replicaCheckMs' | 'replicaScrubMs'>
  readonly random: Random
  readonly logger: Logger
}

interface Progress {
  /** The first new offset that has not been compared. */
  newFrom: number
  /** The flushed offset at the last comparison of new messages. The followers have had time to flush up to it. */
  newTo: number
  scrubFrom: number | undefined
}

/** Fewer new messages are not worth the queries of a comparison. */
const NEW_MESSAGES_MIN = 1000
/** Corruption seldom affects only one range, so after a difference this many rounds in a row scrub. */
const SUSPICIOUS_ROUNDS = 720

/**
 * Chooses the offset ranges to compare, among the partitions that this broker leads. New messages are compared while a
 * partition grows. A slower scrub cycles through all messages. It starts at a random partition and offset, so that
 * frequent restarts cannot keep it from reaching any of them.
 */
export class ReplicaCheckRounds {
  readonly #parts: ReplicaCheckRoundsParts
  readonly #progress = new WeakMap<CheckedReplica, Progress>()
  readonly #cycle = new CheckCycle<CheckedReplica>()
  #sinceScrubMs = 0
  #suspiciousRounds = 0

  constructor(parts: ReplicaCheckRoundsParts) {
    this.#parts = parts
  }

  /** Compares at most one range. Call it every `replicaCheckMs`. */
  async checkNext(): Promise<void> {
    const { config, replicas, random, logger } = this.#parts
    this.#sinceScrubMs += config.replicaCheckMs
    const isScrub = this.#suspiciousRounds > 0 || this.#sinceScrubMs >= config.replicaScrubMs
    if (isScrub) this.#sinceScrubMs = 0
    this.#suspiciousRounds = Math.max(0, this.#suspiciousRounds - 1)
    const led = [...replicas()].filter(hasMessages)
    const replica = isScrub ? this.#cycle.next(led, random) : this.#mostGrown(led)
    if (replica === undefined) return
    try {
      await (isScrub ? this.#scrub(replica) : this.#checkNew(replica))
    } catch (err) {
      logger.debug({ err, partition: replica.info.name }, 'could not compare an offset range across replicas')
    }
  }

  #mostGrown(led: readonly CheckedReplica[]): CheckedReplica | undefined {
    let found: CheckedReplica | undefined
    let growthMin = NEW_MESSAGES_MIN
    for (const replica of led) {
      const growth = replica.flushedOffset - this.#progressOf(replica).newTo
      if (growth < growthMin) continue
      found = replica
      growthMin = growth
    }
    return found
  }

  async #checkNew(replica: CheckedReplica): Promise<void> {
    const progress = this.#progressOf(replica)
    const { newFrom, newTo } = progress
    progress.newTo = replica.flushedOffset
    if (newFrom < newTo)
      progress.newFrom = await this.#compare(replica, { from: newFrom, to: newTo, isThorough: false })
  }

  async #scrub(replica: CheckedReplica): Promise<void> {
    const { logStart, flushedOffset } = replica
    const progress = this.#progressOf(replica)
    progress.scrubFrom ??= logStart + Math.floor(this.#parts.random.next() * (flushedOffset - logStart))
    const to = await this.#compare(replica, { from: progress.scrubFrom, to: flushedOffset, isThorough: true })
    progress.scrubFrom = to >= flushedOffset ? 0 : to
  }

  /** Returns the offset to continue from. */
  async #compare(
    { info, logStart }: CheckedReplica,
    {
      from: offset,
      to: end,
      isThorough,
    }: { readonly from: number; readonly to: number; readonly isThorough: boolean },
  ): Promise<number> {
    const { ranges, check } = this.#parts
    // Only a range that starts with a batch can be repaired.
    const from = offset > logStart ? ((await ranges.batchAt(info.groupId, offset)) ?? offset) : logStart
    const { to, different } = await check.check({ info, logStart, flushedOffset: end }, from, {
      awaitReplicas: false,
      isThorough,
    })
    if (different.length > 0) this.#suspiciousRounds = SUSPICIOUS_ROUNDS
    return to
  }

  #progressOf(replica: CheckedReplica): Progress {
    let progress = this.#progress.get(replica)
    if (progress === undefined) {
      progress = { newFrom: replica.flushedOffset, newTo: replica.flushedOffset, scrubFrom: undefined }
      this.#progress.set(replica, progress)
    }
    return progress
  }
}

function hasMessages(replica: CheckedReplica): boolean {
  return replica.isLeading && replica.flushedOffset > replica.logStart
}
