import { expiryTime, randomUuid } from '@sluice/foundation'
import { type GroupLimits, GroupTable } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import { KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { isRevoked } from '../../principal-id.js'
import {
  TransactionCoordinator,
  type TransactionCoordinatorParts,
} from '../transactions/transaction-coordinator.js'
import type { GroupLog, LogContents } from './group-log.js'
import type { RemovalAudit } from './removal-audit.js'
import type { StandaloneClients } from './standalone-clients.js'

export type CoordinatorParts = TransactionCoordinatorParts &
  Pick<KafkaParts, 'source' | 'reader' | 'clock' | 'logger'> & {
    readonly topics: Pick<KafkaParts['topics'], 'queueIdOf' | 'named' | 'idOf'>
    readonly limits: GroupLimits
    readonly standalone: Pick<StandaloneClients, 'groups'>
    readonly audit: Pick<RemovalAudit, 'add'>
  }

/** The pause after a failed rewrite of the log. */
const REWRITE_RETRY_MS = 5000

/** Runs the groups of one partition of the group log, and holds results back until their records are committed. */
export class Coordinator {
  readonly transactions: TransactionCoordinator
  readonly #log: GroupLog
  readonly #stored: LogContents
  readonly #parts: CoordinatorParts
  readonly #table: GroupTable
  /** The monotonic time before which no rewrite starts. It is infinite while one is running. */
  #rewriteAt = 0
  /** The version of the topics that the groups were last adjusted to. */
  #topicsVersion = -1
  #isClosed = false

  constructor(log: GroupLog, stored: LogContents, parts: CoordinatorParts) {
    this.#log = log
    this.#parts = parts
    this.#stored = stored
    this.transactions = new TransactionCoordinator(log, stored.transactions, parts)
    this.#table = new GroupTable(stored.groups, {
      limits: parts.limits,
      now: () => parts.clock.monotonic(),
      uniqueId: randomUuid,
      date: () => parts.clock.now(),
      expiryDate: (lifetimeMs) => expiryTime(parts.clock, lifetimeMs),
      append: (record, at) => log.append(record, at),
      connected: parts.standalone.groups,
      queueIdOf: (topic) => parts.topics.queueIdOf(topic),
      topicIdOf: (name) => {
        const topic = parts.topics.named(name)
        return topic && parts.topics.idOf(topic)
      },
      isDeleted: (topicId) => this.#isDeleted(topicId),
      partitionCountOf: (topic) => parts.topics.named(topic)?.partitions.length ?? 0,
      isRevoked: (id) => isRevoked(id, parts.source.state, parts.clock),
      onRemoved: (cause, groups) =>
        void log.committed().then(
          () => parts.audit.add(cause, groups),
          (err: unknown) =>
            parts.logger.warn({ err, cause, groups }, 'idle Kafka groups may have been removed'),
        ),
    })
  }

  /** The groups, including uncommitted changes. @throws KafkaError NOT_COORDINATOR */
  get table(): GroupTable {
    if (this.#isClosed || !this.#log.isWritable) throw notCoordinator()
    return this.#table
  }

  /** True while the log has no room, so that `change` fails. */
  get isReadOnly(): boolean {
    return this.#log.leader.replica.shortage !== undefined
  }

  /** Changes the groups, and resolves with the result once the change is committed. @throws KafkaError, BrokerError */
  async change<Result>(run: (table: GroupTable) => Result | Promise<Result>): Promise<Result> {
    // An append that is certain to fail would force a reload of the log.
    const { shortage } = this.#log.leader.replica
    if (shortage !== undefined) throw new KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, shortage)
    const result = await run(this.table)
    await this.#log.committed()
    return result
  }

  /**
   * Reads the groups. The result includes every change that was acknowledged before the call, by any coordinator, and
   * is returned only when all that it includes is committed.
   * @throws KafkaError, BrokerError
   */
  async read<Result>(look: (table: GroupTable) => Result | Promise<Result>): Promise<Result> {
    await this.#log.leader.barrier()
    const result = await look(this.table)
    await this.#log.committed()
    return result
  }

  /** Follows changes of topics, applies timeouts, and starts a rewrite of the log if one is due. */
  tick(): void {
    const { source, clock } = this.#parts
    if (this.isReadOnly) return
    if (this.#topicsVersion !== source.state.topicsVersion) {
      this.#topicsVersion = source.state.topicsVersion
      this.#table.offsets.dropTopics((topicId) => this.#isDeleted(topicId))
      this.#table.followTopics()
    }
    this.#table.tick()
    this.transactions.tick()
    const stateBytes = this.#stored.groups.sizeBytes + this.#stored.transactions.sizeBytes
    if (clock.monotonic() >= this.#rewriteAt && this.#log.needsRewrite(stateBytes)) void this.#rewrite()
  }

  checkConsistency(): void {
    this.#table.checkConsistency()
    this.transactions.table.checkConsistency()
  }

  /** Ends parked joins and syncs with NOT_COORDINATOR. A rewrite in flight ends with the leadership. */
  close(): void {
    this.#isClosed = true
    this.#table.close()
    this.transactions.close()
  }

  #isDeleted(topicId: string): boolean {
    return this.#parts.source.state.wasRemoved(Number.parseInt(topicId.slice(-8), 16))
  }

  async #rewrite(): Promise<void> {
    const { clock, logger } = this.#parts
    this.#rewriteAt = Infinity
    try {
      await this.#log.rewrite(this.#stored.groups, this.#stored.transactions)
      this.#rewriteAt = 0
    } catch (err) {
      this.#rewriteAt = clock.monotonic() + REWRITE_RETRY_MS
      const level = this.#log.isWritable ? 'warn' : 'debug'
      logger[level]({ err, partition: this.#log.leader.replica.info.name }, 'could not rewrite the group log')
    }
  }
}

export function notCoordinator(): KafkaError {
  return new KafkaError(ErrorCode.NOT_COORDINATOR, "This broker is not the group's coordinator.")
}
