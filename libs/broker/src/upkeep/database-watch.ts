import { messageOf } from '@sluice/foundation'
import { appliedChecksumOf } from '@sluice/persistence'
import type { Logger } from 'pino'
import type { PartitionReplica } from '../partition/partition-replica.js'

export interface DatabaseWatchParts {
  readonly replicas: () => Iterable<PartitionReplica>
  /** Up to where the database has each partition, by group. */
  readonly appliedIndexes: () => Promise<ReadonlyMap<number, number>>
  /** A checksum of those indexes, which costs much less to ask for. */
  readonly appliedChecksum: () => Promise<number>
  /** Settings that the server has off, and must not: a crash could lose what it confirms. */
  readonly unsafeSettings: () => Promise<readonly string[]>
  /** Makes database and tables anew where they are gone. */
  readonly repairSchema: () => Promise<void>
  /** The replica is to be opened again from what there is. */
  readonly lost: (replica: PartitionReplica) => void
  /** The metadata is to be looked at, too. */
  readonly checkMetadata: () => Promise<void>
  /** A database that takes longer to say what it has counts as failing. */
  readonly answerMs: number
  readonly logger: Logger
}

const UNDEFINED_TABLE = '42P01'
const INVALID_CATALOG_NAME = '3D000'

/**
 * Looks now and then whether the database still has what it confirmed. Who writes to it finds out by itself;
 * this is for partitions to which nobody writes.
 */
export class DatabaseWatch {
  readonly #parts: DatabaseWatchParts
  #failure: string | undefined
  #unsafe: readonly string[] = []

  constructor(parts: DatabaseWatchParts) {
    this.#parts = parts
  }

  /** Why the database does not serve, or not as it must; undefined when it does. */
  get failure(): string | undefined {
    return this.#failure ?? (this.isSafe ? undefined : `it runs with ${this.#unsafe.join(' and ')} off`)
  }

  /** False when a crash of the server can lose what it has confirmed: the log must keep all of it. */
  get isSafe(): boolean {
    return this.#unsafe.length === 0
  }

  /** Looks once; what is wrong is told by `failure`. */
  async look(): Promise<void> {
    const { answerMs, logger } = this.#parts
    const silence = setTimeout(() => {
      this.#failure = `it has not answered for ${answerMs} ms`
      logger.error('the database does not answer')
    }, answerMs)
    try {
      await this.#checkSafety()
      if (!(await this.#hasSameChecksum())) await this.#findLost()
      await this.#parts.checkMetadata()
      this.#failure = undefined
    } catch (err) {
      this.#failure = messageOf(err)
      await this.#failed(err)
    } finally {
      clearTimeout(silence)
    }
  }

  async #checkSafety(): Promise<void> {
    const unsafe = await this.#parts.unsafeSettings()
    if (unsafe.length > 0 && this.isSafe)
      this.#parts.logger.error(
        { settings: unsafe },
        'a crash of PostgreSQL can lose what it confirms: the log is not truncated until these settings are on',
      )
    this.#unsafe = unsafe
  }

  /** It also differs while a transaction is being confirmed, or a partition is opened or removed. */
  async #hasSameChecksum(): Promise<boolean> {
    const stored = await this.#parts.appliedChecksum()
    let confirmed = 0
    for (const { info, flushedIndex } of this.#parts.replicas())
      confirmed += appliedChecksumOf(info.groupId, flushedIndex)
    return stored === confirmed
  }

  async #findLost(): Promise<void> {
    const { replicas, appliedIndexes, lost } = this.#parts
    // Before the database is asked: what is confirmed meanwhile is not what it must have.
    const confirmed = Array.from(replicas(), (replica) => ({ replica, index: replica.flushedIndex }))
    const stored = await appliedIndexes()
    for (const { replica, index } of confirmed)
      if ((stored.get(replica.info.groupId) ?? 0) < index) lost(replica)
  }

  async #failed(err: unknown): Promise<void> {
    const { repairSchema, logger } = this.#parts
    const { code } = err as { code?: unknown }
    if (code !== UNDEFINED_TABLE && code !== INVALID_CATALOG_NAME) {
      logger.debug({ err }, 'the database could not be looked at')
      return
    }
    logger.error({ err }, 'the database has lost its tables: they are made anew')
    await repairSchema().catch((error: unknown) => {
      logger.warn({ err: error }, 'the tables could not be made; it is tried again')
    })
  }
}
