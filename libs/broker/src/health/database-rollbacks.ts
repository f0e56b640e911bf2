import type { BrokerStats } from '@sluice/contracts'
import { METADATA_GROUP } from '@sluice/domain'
import type { RaftGroupId } from '@sluice/raft'
import type { MemberParts } from '../member-parts.js'
import { takeFlushed } from './flushed-file.js'

/** One rollback shows in many partitions, so it is logged again only after this long without a finding. */
const LOG_AFTER_MS = 60_000

type Parts = Pick<MemberParts, 'config' | 'stores' | 'wal' | 'clock' | 'logger'>

/** Tells health that the database is intact, but older than what it had committed. It takes no part in the recovery. */
export class DatabaseRollbacks {
  readonly #parts: Parts
  /** The flushed index of each closed replica, until it is loaded again. */
  readonly #flushed: Map<number, number>
  #foundMs: number | undefined

  private constructor(parts: Parts, flushed: Map<number, number>) {
    this.#parts = parts
    this.#flushed = flushed
  }

  /** Call it before the metadata is loaded, which replaces an outdated copy. */
  static async open(parts: Parts): Promise<DatabaseRollbacks> {
    const rollbacks = new DatabaseRollbacks(parts, new Map(await takeFlushed(parts)))
    // `DatabaseWatch` reports a probe that fails.
    const probe = await parts.stores.probe().catch(() => undefined)
    rollbacks.loaded(METADATA_GROUP, probe?.metadataIndex)
    return rollbacks
  }

  get stats(): BrokerStats['databaseRollback'] {
    return this.#foundMs === undefined ? undefined : { ageMs: this.#parts.clock.monotonic() - this.#foundMs }
  }

  /** Call it for a replica that is about to be reopened. */
  closed(groupId: number, flushedIndex: number): void {
    this.#flushed.set(groupId, flushedIndex)
  }

  /** @param storedIndex `undefined` if the stored state is damaged, or is being replaced */
  loaded(groupId: number, storedIndex: number | undefined): void {
    const flushedIndex = this.#flushed.get(groupId) ?? 0
    this.#flushed.delete(groupId)
    const log = this.#parts.wal.group(groupId as RaftGroupId)
    // A log is truncated only up to a flush, which is the only evidence after a crash.
    if (log !== undefined && storedIndex !== undefined)
      this.compare(groupId, { storedIndex, flushedIndex: Math.max(flushedIndex, log.compactedIndex) })
  }

  compare(groupId: number, indexes: { readonly storedIndex: number; readonly flushedIndex: number }): void {
    // The metadata's index has no proof, so a missing one may be a damaged page.
    const mayBeDamage = groupId === (METADATA_GROUP as number) && indexes.storedIndex === 0
    if (mayBeDamage || indexes.storedIndex >= indexes.flushedIndex) return
    if ((this.stats?.ageMs ?? Infinity) > LOG_AFTER_MS)
      this.#parts.logger.error({ groupId, ...indexes }, 'the database went back in time')
    this.#foundMs = this.#parts.clock.monotonic()
  }
}
