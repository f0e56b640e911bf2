import { messageOf, systemClock } from '@sluice/foundation'
import { appliedChecksumOf, type DatabaseProbe, isDamage } from '@sluice/persistence'
import type { Logger } from 'pino'
import type { MetadataFlusher } from '../metadata/metadata-flusher.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

export interface DatabaseWatchParts {
  readonly replicas: () => Iterable<PartitionReplica>
  /** Returns each partition's applied index in the database, by Raft group id. */
  readonly appliedIndexes: () => Promise<ReadonlyMap<number, number>>
  /** Throws damage, and reports it for repair, if a row with an applied index differs from its proof. */
  readonly checkStateRows: (raftGroupIds: readonly number[]) => Promise<void>
  /** Much cheaper than `appliedIndexes`. */
  readonly probe: () => Promise<DatabaseProbe>
  readonly mayBeOff: readonly string[]
  /** Recreates the database and its tables if they are missing. */
  readonly repairSchema: () => Promise<void>
  /** Called for a replica whose data the database has lost, so that it is reopened. */
  readonly lost: (replica: PartitionReplica) => void
  /** Called for the stored partitions, because a database rollback can bring back deleted ones. */
  readonly removeIfDeleted: (raftGroupId: number) => void
  readonly metadata: Pick<MetadataFlusher, 'writtenIndex' | 'rewrite'>
  readonly timeoutMs: number
  readonly logger: Logger
}

const UNDEFINED_TABLE = '42P01'
const INVALID_CATALOG_NAME = '3D000'

/**
 * Periodically checks that the database still has the data that it has committed. Every flush makes the same check for
 * the partitions that it writes, so the periodic check matters for idle partitions.
 */
export class DatabaseWatch {
  readonly #parts: DatabaseWatchParts
  #failure: string | undefined
  #unsafe: readonly string[] = []
  #appliedChecksum = 0
  #server: { readonly id: string; readonly isNew: boolean } | undefined

  constructor(parts: DatabaseWatchParts) {
    this.#parts = parts
  }

  /** The reason why the database is unavailable or unsafe, or `undefined` while it is healthy. */
  get failure(): string | undefined {
    return (
      this.#failure ?? (this.isSafe ? undefined : `PostgreSQL runs with ${this.#unsafe.join(' and ')} off`)
    )
  }

  /** False if a PostgreSQL crash could lose confirmed transactions. The Raft logs must then not be truncated. */
  get isSafe(): boolean {
    return this.#unsafe.length === 0
  }

  /** As of the last check. It changes when a partition is flushed, restored or removed. */
  get appliedChecksum(): number {
    return this.#appliedChecksum
  }

  /**
   * Identifies the PostgreSQL server, or is `null` while that is unknown. A restart changes the id, so a new one is
   * withheld until the next check, by when the other brokers on that server have noticed too.
   */
  get server(): string | null {
    return this.#failure === undefined && this.#server?.isNew === false ? this.#server.id : null
  }

  /** Learns `server` before the first check, which also reports any failure. */
  async identifyServer(): Promise<void> {
    const probe = await this.#parts.probe().catch(() => undefined)
    if (probe !== undefined) this.#server = { id: probe.serverId, isNew: false }
  }

  /** Checks once that the database responds, is crash-safe and has lost no data, and updates `failure`. */
  async check(): Promise<void> {
    const { probe, mayBeOff, metadata, timeoutMs, logger } = this.#parts
    const silence = systemClock.setTimeout(() => {
      this.#failure = `PostgreSQL has not responded for ${timeoutMs} ms`
      logger.error('the database is not responding')
    }, timeoutMs)
    try {
      const { writtenIndex } = metadata
      const { settingsOff, appliedChecksum, metadataIndex, serverId } = await probe()
      this.#server = { id: serverId, isNew: serverId !== (this.#server?.id ?? serverId) }
      this.#appliedChecksum = appliedChecksum
      this.#noteUnsafe(settingsOff.filter((name) => !mayBeOff.includes(name)))
      if (metadataIndex < writtenIndex)
        void metadata.rewrite({ storedIndex: metadataIndex, flushedIndex: writtenIndex })
      if (!this.#hasSameChecksum(appliedChecksum)) await this.#reconcile()
      this.#failure = undefined
    } catch (err) {
      this.#failure = messageOf(err)
      await this.#failed(err)
    } finally {
      systemClock.clearTimeout(silence)
    }
  }

  #noteUnsafe(unsafe: readonly string[]): void {
    if (unsafe.length > 0 && this.isSafe)
      this.#parts.logger.error(
        { settings: unsafe },
        'a PostgreSQL crash could lose committed data; the write-ahead log will not be truncated until these settings are on',
      )
    this.#unsafe = unsafe
  }

  /**
   * A mismatch is only a hint of data loss: it also occurs while a flush commits, or while a partition is opened or
   * removed.
   */
  #hasSameChecksum(stored: number): boolean {
    let confirmed = 0
    for (const { info, flushedIndex } of this.#parts.replicas())
      confirmed += appliedChecksumOf(info.groupId, flushedIndex)
    return stored === confirmed
  }

  async #reconcile(): Promise<void> {
    const { replicas, appliedIndexes, lost, removeIfDeleted } = this.#parts
    // Read before the query, because the query need not see flushes that are confirmed after it starts.
    const confirmed = Array.from(replicas(), (replica) => ({ replica, index: replica.flushedIndex }))
    const stored = await appliedIndexes()
    const outdated = confirmed.flatMap(({ replica, index }) =>
      (stored.get(replica.info.groupId) ?? 0) < index ? replica : [],
    )
    // A damaged row is left to the repair, because a replica's memory may have the only copy of its state.
    if (outdated.length > 0 && !(await this.#hasDamagedRow(outdated)))
      for (const replica of outdated) lost(replica)
    for (const raftGroupId of stored.keys()) removeIfDeleted(raftGroupId)
  }

  async #hasDamagedRow(replicas: readonly PartitionReplica[]): Promise<boolean> {
    try {
      await this.#parts.checkStateRows(replicas.map(({ info }) => info.groupId))
      return false
    } catch (error) {
      if (isDamage(error)) return true
      throw error
    }
  }

  async #failed(err: unknown): Promise<void> {
    const { repairSchema, logger } = this.#parts
    const { code } = err as { code?: unknown }
    if (code !== UNDEFINED_TABLE && code !== INVALID_CATALOG_NAME) {
      logger.debug({ err }, 'could not check the database')
      return
    }
    logger.error({ err }, 'the database has lost its tables; recreating them')
    await repairSchema().catch((error: unknown) => {
      logger.warn({ err: error }, 'could not recreate the tables; retrying')
    })
  }
}
