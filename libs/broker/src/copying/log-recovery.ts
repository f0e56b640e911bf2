import type { RaftGroup, Rollback } from '@sluice/raft'
import type { Metrics } from '@sluice/service'
import type { Logger } from 'pino'

export interface LogRecoveryParts {
  /** Describes the data that the write-ahead log has lost, or `undefined` if the log is intact. */
  readonly lost: string | undefined
  /** The evidence of a rollback from which the previous process did not finish recovering. */
  readonly rolledBack: string | undefined
  /** Records a rollback durably. */
  readonly saveRollback: (rollback: Rollback) => Promise<void>
  /** Records that the recovery is complete, so that the next start is a normal one. */
  readonly recovered: () => Promise<void>
  readonly logger: Logger
}

/**
 * After a damaged, missing or rolled-back WAL, the broker has forgotten its votes and the entries that it acknowledged.
 * Each Raft group therefore recovers, and does not vote until the other members have reported what it may have lost. A
 * restart before all have recovered starts over. Raft groups created since the loss was detected are exempt.
 */
export class LogRecovery {
  readonly #parts: LogRecoveryParts
  #lost: string | undefined
  #rolledBack: string | undefined
  #rollbackCount = 0
  /** Raft groups from this id on were created after the loss was detected. */
  #newFrom: number | undefined
  #waitingCount = -1
  #finishing: Promise<void> = Promise.resolve()

  constructor(parts: LogRecoveryParts) {
    this.#parts = parts
    this.#lost = parts.lost
    if (parts.lost !== undefined)
      parts.logger.error(
        { lost: parts.lost },
        'the write-ahead log has lost durable data; this broker will not vote until it has recovered its Raft state from the other brokers',
      )
    if (parts.rolledBack !== undefined) this.#beginRollbackRecovery(parts.rolledBack)
  }

  get isRunning(): boolean {
    return this.#lost !== undefined || this.#rolledBack !== undefined
  }

  /** Returns true if the Raft group's log may have been lost entirely. */
  concerns(groupId: number): boolean {
    return this.#lost !== undefined && !this.#isNew(groupId)
  }

  /** Returns true if the Raft group's log may have been rolled back. */
  isStale(groupId: number): boolean {
    return this.#rolledBack !== undefined && !this.#isNew(groupId)
  }

  /** `groups` counts the Raft groups that were still recovering at the last check. */
  get status(): { readonly lost: string; readonly groups: number } | undefined {
    const lost = this.#lost ?? (this.#rolledBack && `the data was rolled back: ${this.#rolledBack}`)
    return lost === undefined ? undefined : { lost, groups: Math.max(0, this.#waitingCount) }
  }

  /** Starts the recovery again, and resolves once it would also continue after a restart. */
  async rolledBack(rollback: Rollback): Promise<void> {
    this.#beginRollbackRecovery(rollback.evidence)
    // The end of an earlier recovery must not erase this record.
    await this.#finishing.catch(() => undefined)
    await this.#parts.saveRollback(rollback)
  }

  /** @param newFrom the lowest id that a Raft group created since the loss was detected can have */
  exemptFrom(newFrom: number): void {
    this.#newFrom ??= newFrom
  }

  get knowsNew(): boolean {
    return this.#newFrom !== undefined
  }

  /** Ends the recovery if no Raft group is still recovering. All that existed before the loss must be open. */
  async check(groups: Iterable<Pick<RaftGroup, 'isRecovering'>>): Promise<void> {
    if (!this.isRunning || !this.knowsNew) return
    let count = 0
    for (const group of groups) if (group.isRecovering) count++
    const { logger, recovered } = this.#parts
    if (count > 0) {
      if (count !== this.#waitingCount)
        logger.warn(
          { groups: count },
          'Raft groups are waiting for other brokers to report the state that the lost write-ahead log may have held',
        )
      this.#waitingCount = count
      return
    }
    const rollbackCount = this.#rollbackCount
    this.#finishing = recovered()
    await this.#finishing
    if (rollbackCount !== this.#rollbackCount) return
    this.#lost = undefined
    this.#rolledBack = undefined
    logger.info('recovered from the loss of the write-ahead log')
  }

  describe(metrics: Metrics): void {
    metrics.gauge(
      'sluice_log_recovering',
      '1 while the broker does not vote because its write-ahead log was lost or rolled back, otherwise 0',
      () => (this.isRunning ? 1 : 0),
    )
    metrics.counter(
      'sluice_log_rollbacks_total',
      "Times that the broker's data turned out to be reverted to an earlier state",
      () => this.#rollbackCount,
    )
  }

  #isNew(groupId: number): boolean {
    return this.#newFrom !== undefined && groupId >= this.#newFrom
  }

  #beginRollbackRecovery(evidence: string): void {
    this.#rolledBack = evidence
    this.#rollbackCount++
    this.#newFrom = undefined
    this.#waitingCount = -1
    this.#parts.logger.error(
      { evidence },
      "this broker's data was rolled back to an earlier state; it will not vote until it has recovered its Raft state from the other brokers",
    )
  }
}
