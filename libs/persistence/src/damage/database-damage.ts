import { type Clock, invariant, messageOf } from '@sluice/foundation'
import { sql } from 'kysely'
import type { BatchRange } from '../batches/batch-ranges.js'
import { inOneSnapshot, rangeAt, sliceOf } from '../batches/batch-slices.js'
import { QUARANTINED } from '../batches/quarantined-slices.js'
import { reindexSlice } from '../batches/slice-repair.js'
import { type Database, DatabaseError } from '../connection/database.js'
import { checkHashes } from '../connection/hash-examples.js'
import { METADATA_TABLES } from '../metadata/metadata-store.js'
import {
  damagedRelationOf,
  isDamage,
  isFailedRead,
  isIncomplete,
  UNNAMED_RELATION,
} from '../connection/damage-error.js'
import { isDeadlock, isDiskFull, isRowFailure } from '../connection/row-failure.js'
import { type DamagedRelation, probeTable, tableOfRelation, tablesToProbe } from './damaged-relations.js'
import {
  areReadable,
  copyReadableRows,
  lockTable,
  rewriteTable,
  salvaging,
  succeeds,
} from './readable-rows.js'
import { MERGED_TABLES, rereadRows, salvageRows } from './row-salvage.js'
import { findGaps } from './slice-gaps.js'
import { inspectSlice, type SliceInspection } from './slice-inspection.js'
import { type Reread, rereadSlices, salvageSlice } from './slice-salvage.js'
import { inspectSmallTables } from './small-tables.js'
import { STATE_TABLES } from '../partition-state/state-tables.js'
import { isProven } from '../proofs/proven-tables.js'
import { areProofsIndexed, salvageProofs } from './proof-salvage.js'
import { firstScopeIn } from '../proofs/tally.js'
import { checkRoom, NoRoomError } from '../connection/repair-room.js'
import { damageAfterSalvage } from './salvage-check.js'
import type { StateOwner, StateSalvage } from './salvage-decision.js'
import { rereadState } from './state-quarantine.js'
import { salvageState } from './state-salvage.js'
import { TruncatedFiles } from './truncated-files.js'

/** A broker reads these before it can contact its peers. Their readable rows are enough. */
const STARTUP_TABLES = ['batch_slices', 'removed_groups', 'dropped_replicas', 'leftover_batches']
const EXPENDABLE_TABLES = [
  ...STARTUP_TABLES,
  'audit_events',
  'copied_batches',
  'copied_outcomes',
  'compressing_batches',
  'replaced_ranges',
]
/** The schedulers rebuild these from the schedule logs. */
const SCHEDULE_TABLES = ['schedule_indexes', 'scheduled_messages']
const DEADLOCKS_MAX = 5
/** Ends a call of `salvage` in which a table is reported again and again. */
const VISITS_MAX = 3

export interface Salvage extends StateSalvage {
  readonly table: string
  /** Set if the caller must rewrite the metadata. */
  readonly isMetadata?: true
  /** Set if the table has lost rows that only memory can restore. */
  readonly hasLostEvents?: true
  /** Set if the table is still damaged. */
  readonly failure?: string
  /** Set if the salvage has run, and `failure` is the result of its check. */
  readonly hasFailedCheck?: true
  /** Set if the salvage has not run, and is unlikely to succeed without an operator. */
  readonly halt?: 'no-room' | 'stopped'
}

/** Decides when a repair that does not help must stop. */
export interface AttemptLimit {
  /** Call it when a subject needs a repair. Returns `undefined` if the repair may run. */
  reasonToStop(subject: string): string | undefined
  /** @param isFinal true if even one retry would be harmful */
  record(subject: string, result: { readonly failure?: string | undefined; readonly isFinal?: boolean }): void
}

/** The relations in which statements have met damaged pages, by path or name. */
export class DamageReports {
  readonly relations = new Set<string>()
  /** The repairs that the stores have made on their own, which `salvage` has not reported yet. */
  readonly salvaged: Salvage[] = []
  /** The last scope that has differed from its proof, by table. */
  readonly failedScopes = new Map<string, number | undefined>()
  readonly truncated = new TruncatedFiles()

  readonly repaired = (table: string): void => {
    this.salvaged.push({ table })
  }

  readonly note = (error: unknown): void => {
    this.truncated.note(error)
    const relation = damagedRelationOf(error)
    if (relation === undefined) return
    this.relations.add(relation)
    if (isIncomplete(error) && isProven(relation))
      this.failedScopes.set(relation, firstScopeIn(messageOf(error)))
  }
}

/** Removes damaged pages from the database, and tells which rows the broker must replace. */
export class DatabaseDamage {
  readonly #db: Database
  readonly #relations: Set<string>
  readonly #salvaged: Salvage[]
  readonly #failedScopes: DamageReports['failedScopes']
  readonly #clock: Clock
  /** The tables that the search for an unnamed relation has not read yet. */
  #unprobed: string[] = []

  constructor(db: Database, reports: DamageReports, clock: Clock) {
    this.#clock = clock
    this.#failedScopes = reports.failedScopes
    this.#db = db
    this.#relations = reports.relations
    this.#salvaged = reports.salvaged
  }

  /** Returns true if `salvage` has anything to do or to report. It makes no query. */
  isReported(): boolean {
    return this.#relations.size + this.#salvaged.length + this.#unprobed.length > 0
  }

  async salvageStartupTables(): Promise<void> {
    for (const table of STARTUP_TABLES) {
      if (await isReadableAtStartup(this.#db, table)) continue
      await this.repairAtStartup(() => keepReadableRows(this.#db, table))
      if (!(await isReadableAtStartup(this.#db, table)))
        throw new DatabaseError(
          `the table ${table} is still unreadable after its repair: check the disk of the database`,
        )
      this.#salvaged.push({ table })
    }
  }

  /** Runs a repair that must precede the first `salvage`. It updates the proofs, so those are salvaged if they fail it. */
  async repairAtStartup<T>(repair: () => Promise<T>): Promise<T> {
    try {
      return await repair()
    } catch (error) {
      const relation = isFailedRead(error) ? undefined : damagedRelationOf(error)
      if (relation === undefined || (await tableOfRelation(this.#db, relation))?.table !== 'row_proofs')
        throw error
    }
    await salvageProofs(this.#db)
    this.#salvaged.push({ table: 'row_proofs' })
    return repair()
  }

  /** See `inspectSmallTables`. */
  inspect(): Promise<readonly string[]> {
    return inspectSmallTables(this.#db)
  }

  inspectSlice(slice: number): Promise<SliceInspection> {
    return inspectSlice(this.#db, slice, (table) => void this.#salvaged.push({ table }))
  }

  /** Salvages and checks the reported tables. The next call retries those that are still damaged. Calls must not overlap. */
  async salvage(owner: StateOwner, limit?: AttemptLimit): Promise<readonly Salvage[]> {
    await this.#probe()
    const attempts: { relation: string; found: DamagedRelation; result: Salvage }[] = []
    // Also visits the relations that are reported during the loop.
    for (const relation of this.#relations) {
      const found = await tableOfRelation(this.#db, relation)
      if (found !== undefined && !found.table.startsWith(QUARANTINED)) {
        if (attempts.filter((one) => subjectOf(one.found) === subjectOf(found)).length === VISITS_MAX)
          continue
        const result = await this.#attempt(found, owner, limit)
        attempts.push({ relation, found, result })
        if (isUnrepaired(result)) continue
      }
      this.#relations.delete(relation)
    }
    // The checks come last, because a table may have needed several repairs.
    for (const attempt of attempts.filter(({ result }) => !isUnrepaired(result))) {
      const { relation, found, result } = attempt
      const isLost = attempts.some((one) => one.found.table === found.table && 'irreplaceable' in one.result)
      if (isLost) continue
      const failure = await this.#check(found)
      limit?.record(subjectOf(found), { failure })
      if (failure === undefined) continue
      attempt.result = { ...result, failure, hasFailedCheck: true }
      this.#relations.add(relation)
    }
    return [...this.#salvaged.splice(0), ...attempts.map(({ result }) => result)]
  }

  /** See `findGaps`. */
  gaps(owner: Pick<StateOwner, 'groupIds'>): Promise<readonly BatchRange[]> {
    return findGaps(this.#db, new Set(owner.groupIds()))
  }

  /** See `rereadSlices`, `rereadRows` and `rereadState`. It must not overlap with `salvage` or `gaps`. */
  async reread(
    owner: Pick<StateOwner, 'groupIds'>,
    { dropsInvalid }: { readonly dropsInvalid: boolean },
  ): Promise<Reread> {
    const needsProbe = this.#relations.has(UNNAMED_RELATION)
    const slices = await rereadSlices(this.#db, new Set(owner.groupIds()))
    const hasState = await rereadState(this.#db, owner.groupIds())
    const hasTables = (await rereadRows(this.#db, dropsInvalid)) || slices.hasTables || hasState
    // The errors of quarantined tables must not start a search.
    if (hasTables && !needsProbe) this.#relations.delete(UNNAMED_RELATION)
    return { ...slices, hasTables }
  }

  /** Returns the base offset of the first stored batch that begins after an offset. */
  nextBatchAfter(groupId: number, offset: number): Promise<number | undefined> {
    return inOneSnapshot(this.#db, async (snapshot) => {
      for (let at = offset; at < Number.MAX_SAFE_INTEGER;) {
        const range = await rangeAt(snapshot, groupId, at)
        if (range === undefined) break
        const { rows } = await sql<{ next: number | null }>`
          SELECT min(base_offset) AS next FROM record_batches
          WHERE group_id = ${groupId} AND slice = ${range.slice} AND base_offset > ${offset} AND base_offset < ${range.end}`.execute(
          snapshot,
        )
        if (rows[0]!.next !== null) return rows[0]!.next
        at = range.end
      }
      return undefined
    })
  }

  /** Searches for damage whose error named no relation. One call reads at most one slice. */
  async #probe(): Promise<void> {
    if (this.#relations.delete(UNNAMED_RELATION) && this.#unprobed.length === 0)
      this.#unprobed = await tablesToProbe(this.#db)
    for (let table = this.#unprobed.shift(); table !== undefined; table = this.#unprobed.shift()) {
      const damaged = await probeTable(this.#db, table)
      if (damaged !== undefined) this.#relations.add(damaged)
      if (sliceOf(table) !== undefined) return
    }
  }

  async #attempt(
    found: DamagedRelation,
    owner: StateOwner,
    limit: AttemptLimit | undefined,
  ): Promise<Salvage> {
    const { table } = found
    const reason = limit?.reasonToStop(subjectOf(found))
    if (reason !== undefined) return { table, failure: reason, halt: 'stopped' }
    try {
      // A pooler can switch to another server without a new connection.
      await checkHashes((text) => sql.raw(text).execute(this.#db))
      return { table, ...(await retryingDeadlocks(() => this.#salvageOne(found, owner))) }
    } catch (error) {
      const failure = messageOf(error)
      if (error instanceof NoRoomError) return { table, failure, halt: 'no-room' }
      // An outage or a lock timeout passes, and damage in another relation has its own repair.
      const wouldRecur = isDiskFull(error) || (isRowFailure(error) && !isDamage(error))
      if (wouldRecur) limit?.record(subjectOf(found), { failure, isFinal: isDiskFull(error) })
      return { table, failure }
    }
  }

  /** Returns why a salvaged table does not count as repaired. */
  async #check(found: DamagedRelation): Promise<string | undefined> {
    // The caller has yet to rewrite these tables.
    if (!found.isIndex && (METADATA_TABLES as readonly string[]).includes(found.table)) return undefined
    const failedScope = this.#failedScopes.get(found.table)
    return damageAfterSalvage(this.#db, found, { failedScope, clock: this.#clock }).then(
      (damage) => damage && `after its repair, ${damage}`,
      (error: unknown) => `the repair could not be checked: ${messageOf(error)}`,
    )
  }

  async #salvageOne({ table, isIndex }: DamagedRelation, owner: StateOwner): Promise<Omit<Salvage, 'table'>> {
    const db = this.#db
    const slice = sliceOf(table)
    if (isProven(table) && !(await areProofsIndexed(db))) await salvageProofs(db)
    if (table === 'row_proofs') await salvageProofs(db)
    // Rebuilding the index of a schedule table could bring back a cancelled message, whose deletion had missed its row.
    else if (isIndex && !SCHEDULE_TABLES.includes(table)) await reindex(db, table)
    else if (slice !== undefined) await salvageSlice(db, slice)
    else if (STATE_TABLES.includes(table)) return salvageState(db, table, owner)
    else if ((METADATA_TABLES as readonly string[]).includes(table)) return { isMetadata: true }
    else if (SCHEDULE_TABLES.includes(table))
      await salvaging(db, (transaction) =>
        sql`TRUNCATE ${sql.raw(SCHEDULE_TABLES.join())}`.execute(transaction),
      )
    else if (EXPENDABLE_TABLES.includes(table)) await keepReadableRows(db, table)
    else
      return {
        failure:
          'only an empty database or a restored backup repairs this table; first run "sluice backup <directory> --allow-incomplete"',
      }
    // Memory has the recent events.
    return table === 'audit_events' ? { isMetadata: true, ...(!isIndex && { hasLostEvents: true }) } : {}
  }
}

function subjectOf({ table, isIndex }: DamagedRelation): string {
  return isIndex ? `indexes of ${table}` : table
}

function isUnrepaired({ failure, irreplaceable }: Salvage): boolean {
  return failure !== undefined || irreplaceable !== undefined
}

function isReadableAtStartup(db: Database, table: string): Promise<boolean> {
  return db.transaction().execute(async (transaction) => {
    // The broker finds its newest slice through the index.
    const newest =
      table === 'batch_slices'
        ? sql`(SELECT slice FROM batch_slices ORDER BY slice DESC LIMIT 1) >= 0`
        : sql`true`
    await sql`SET LOCAL enable_sort = off`.execute(transaction)
    return areReadable(transaction, table, newest)
  })
}

/** Readers lock tables in any order. Without a retry, their requests would fail until the next salvage. */
async function retryingDeadlocks<T>(run: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++)
    try {
      return await run()
    } catch (error) {
      if (!isDeadlock(error) || attempt === DEADLOCKS_MAX) throw error
    }
}

async function reindex(db: Database, table: string): Promise<void> {
  await checkRoom(db, table, 'reindex')
  const slice = sliceOf(table)
  try {
    if (slice !== undefined) {
      await reindexSlice(db, slice)
      return
    }
  } catch (error) {
    // With an unreadable index, PostgreSQL cannot even plan the deletion of the replaced batches.
    if (!isDamage(error)) throw error
  }
  await salvaging(db, (transaction) => sql`REINDEX TABLE ${sql.table(table)}`.execute(transaction))
}

function keepReadableRows(db: Database, table: string): Promise<void> {
  invariant(EXPENDABLE_TABLES.includes(table), `a broker can do without rows of ${table}`)
  if (MERGED_TABLES.includes(table)) return salvageRows(db, table)
  return salvaging(db, async (transaction) => {
    await lockTable(transaction, table)
    await checkRoom(transaction, table, 'reindex')
    // A damaged index can make every row unreadable.
    await succeeds(transaction, sql`REINDEX TABLE ${sql.table(table)}`)
    await rewriteTable(transaction, table, (kept) => copyReadableRows(transaction, { from: table, to: kept }))
    if (table === 'batch_slices')
      await sql`
        INSERT INTO batch_slices (slice)
        SELECT substring(relname FROM '[0-9]+$')::integer FROM pg_inherits JOIN pg_class ON pg_class.oid = inhrelid
        WHERE inhparent = 'record_batches'::regclass
        ON CONFLICT (slice) DO UPDATE SET fingerprint = NULL`.execute(transaction)
  })
}
