import { BrokerError, isKeylessHash, KEYLESS_TAG } from '@sluice/domain'
import {
  STORED_TICKETS_PER_PARTITION_MAX,
  type StoredTicket,
  type TicketPage,
  ticketPagesOf,
  TICKETS_PER_PAGE,
  ticketsIn,
} from '@sluice/partition'
import { type RawBuilder, sql } from 'kysely'
import { textArray } from '../connection/binary-array.js'
import type { Database } from '../connection/database.js'
import { isRestoring } from '../connection/restoring-index.js'
import { matchesParent } from '../proofs/proof-tree.js'
import { checkRows, checkTally, isUnprovable, rechecked, reportIncomplete } from '../proofs/row-proofs.js'
import { sealing } from '../proofs/state-seals.js'
import { Tally } from '../proofs/tally.js'
import type { StoredPart } from './stored-part.js'

const COLUMNS = sql`replace(hash::text, '-', '') AS hash, message_offset AS offset, message_at AS at`

type TicketRow = StoredTicket & { readonly rowHash: number; readonly bucket: number }

/** For each kind of ticket, the last offset above the limit, or -1. Keyless tickets must not evict those of dedup keys. */
export interface TicketExcess {
  readonly keyed: number
  readonly keyless: number
}

export function isExcess({ hash, offset }: StoredTicket, excess: TicketExcess): boolean {
  return offset <= (isKeylessHash(hash) ? excess.keyless : excess.keyed)
}

export interface TicketExpiry {
  readonly now: number
  /** The first offset whose job some group has not finished. */
  readonly unfinishedFrom: number
  /** A ticket expires once its job has been due and finished since this time, and has no stored outcome. */
  readonly before: number
  readonly countMax: number
  /** A failed job's outcome can outlast the retention, and a retry renews it. */
  readonly hasOutcome: (offset: number, hash: string) => boolean
}

export const storedTickets: StoredPart<'storedTickets'> = {
  tables: ['job_tickets'],
  toDelta: (pages) => pages,

  /** A known ticket keeps its message. */
  async write(transaction, changes) {
    let rows: (StoredTicket & { readonly groupId: number })[] = []
    const insert = async (): Promise<void> => {
      await sql`
        INSERT INTO job_tickets (group_id, hash, message_offset, message_at)
        SELECT * FROM json_to_recordset(${JSON.stringify(rows)}::json)
          AS added ("groupId" integer, hash uuid, "offset" bigint, at bigint)
        ON CONFLICT DO NOTHING`.execute(transaction)
      rows = []
    }
    for (const { groupId, delta } of changes)
      for (const page of delta)
        if (rows.push(...ticketsIn(page).map((ticket) => ({ groupId, ...ticket }))) >= TICKETS_PER_PAGE)
          await insert()
    if (rows.length > 0) await insert()
  },

  async read(transaction, groupIds) {
    const found = new Map<number, readonly TicketPage[]>()
    for (const groupId of groupIds) {
      const pages = await new TicketStore(transaction).pages(groupId, Number.MAX_SAFE_INTEGER)
      if (pages.length > 0) found.set(groupId, pages)
    }
    return found
  },
}

export class TicketStore {
  readonly #db: Database
  readonly #lookups: Database

  /** @param lookups another pool, because lookups hash whole buckets and must not take the connections of flushes */
  constructor(db: Database, lookups: Database = db) {
    this.#db = db
    this.#lookups = lookups
  }

  /**
   * Returns the known ones, ordered by hash.
   * @throws damage if their buckets differ from their proofs; STORAGE_FAILED if the database is older than `flushedIndex`
   */
  async find(
    groupId: number,
    hashes: readonly string[],
    flushedIndex?: number,
  ): Promise<readonly StoredTicket[]> {
    const prefixes = [...new Set(hashes.map((hash) => hash.slice(0, 2)))]
    const { rows } = await sql<{
      tickets: StoredTicket[] | null
      is_complete: boolean
      has_proofs: boolean
      applied_index: number | null
    }>`
      SELECT tickets, (count, coalesce(hash, 0)) = (coalesce(row_count, 0), coalesce(digest, 0))
        AND NOT ${isUnprovable('job_tickets', groupId)} AS is_complete, ${matchesParent(groupId)} AS has_proofs,
        (SELECT applied_index FROM partition_state WHERE group_id = ${groupId}) AS applied_index
      FROM unnest(${textArray(prefixes)}::text[]) AS prefix
      CROSS JOIN LATERAL (
        SELECT count(*), to_digest(sum(row_hash)) AS hash,
          json_agg((SELECT ticket FROM (SELECT ${COLUMNS}) AS ticket)) FILTER (WHERE hash = ANY(${hashes}::uuid[])) AS tickets
        FROM (
          SELECT *, row_hash(r) FROM job_tickets AS r
          WHERE group_id = ${groupId} AND hash BETWEEN rpad(prefix, 32, '0')::uuid AND rpad(prefix, 32, 'f')::uuid
          ORDER BY hash OFFSET 0
        ) AS stored
      ) AS found
      LEFT JOIN row_proofs
        ON scope = ${groupId} AND table_name = 'job_tickets' AND bucket = get_byte(decode(prefix, 'hex'), 0)`.execute(
      this.#lookups,
    )
    if (!rows.every((row) => row.is_complete)) await reportIncomplete(this.#db, 'job_tickets', [groupId])
    if (rows[0]?.has_proofs === false) await reportIncomplete(this.#db, 'partition_state', [groupId])
    if (rows[0] !== undefined) checkNotRolledBack(rows[0].applied_index ?? 0, flushedIndex)
    return rows.flatMap(({ tickets }) => tickets ?? []).sort((a, b) => (a.hash < b.hash ? -1 : 1))
  }

  /**
   * Returns the newest tickets of the messages before `end`, ordered by offset and hash. The table can exceed its limit
   * between two expiries.
   * @throws damage if the partition's tickets differ from their proofs
   */
  async pages(
    groupId: number,
    end: number,
    countMax = STORED_TICKETS_PER_PARTITION_MAX,
  ): Promise<readonly TicketPage[]> {
    if (!this.#db.isTransaction)
      return this.#db
        .transaction()
        .setIsolationLevel('repeatable read')
        .execute((transaction) => new TicketStore(transaction).pages(groupId, end, countMax))
    // A salvage must not rewrite the table after the snapshot, in which it would then appear empty.
    await sql`LOCK TABLE job_tickets IN ACCESS SHARE MODE`.execute(this.#db)
    const excess = await this.#excess(sql`group_id = ${groupId} AND message_offset < ${end}`, countMax)
    const pages: TicketPage[] = []
    const wanted: StoredTicket[] = []
    const tally = new Tally()
    for await (const tickets of this.#before(groupId, Number.MAX_SAFE_INTEGER))
      for (const ticket of tickets) {
        tally.add('job_tickets', groupId, ticket.rowHash, { bucket: ticket.bucket })
        if (!isExcess(ticket, excess) && ticket.offset < end && wanted.push(ticket) === TICKETS_PER_PAGE)
          pages.push(...ticketPagesOf(wanted.splice(0)))
      }
    await checkTally(this.#db, tally, { tables: ['job_tickets'], scopes: [groupId] })
    const unproved = await sql`SELECT WHERE NOT ${matchesParent(groupId)}`.execute(this.#db)
    if (unproved.rows.length > 0) await reportIncomplete(this.#db, 'partition_state', [groupId])
    return [...pages, ...ticketPagesOf(wanted)]
  }

  /** Returns the Raft group ids of the partitions that have tickets. */
  async holders(): Promise<readonly number[]> {
    const { rows } = await sql<{ group_id: number }>`
      SELECT group_id FROM partition_state AS state,
        LATERAL (SELECT FROM job_tickets WHERE group_id = state.group_id ORDER BY message_offset LIMIT 1) AS first
      ORDER BY group_id`.execute(this.#db)
    return rows.map(({ group_id }) => group_id)
  }

  /** Notes how far the jobs are finished now, and deletes the expired tickets and the oldest ones above `countMax`. */
  async expire(
    groupId: number,
    { now, unfinishedFrom, before, countMax, hasOutcome }: TicketExpiry,
    signal: AbortSignal,
  ): Promise<void> {
    const own = sql`group_id = ${groupId} AND ${rechecked(sql`group_id = ${groupId}`)}`
    await this.#write(
      groupId,
      sql`
      UPDATE job_tickets SET finished_at = NULL
      WHERE ${own} AND finished_at IS NOT NULL AND message_offset >= ${unfinishedFrom}`,
      sql`
      UPDATE job_tickets SET finished_at = ${now}
      WHERE ${own} AND finished_at IS NULL AND ${rechecked(sql`message_offset < ${unfinishedFrom}`)} AND hash = (
        SELECT hash FROM job_tickets WHERE ${own} AND message_offset < ${unfinishedFrom}
        ORDER BY message_offset DESC, hash DESC LIMIT 1
      )`,
    )
    const { rows } = await sql<{ expired: number }>`
      SELECT coalesce(max(message_offset), -1) AS expired FROM job_tickets
      WHERE ${own} AND finished_at <= ${before}`.execute(this.#db)
    const { expired } = rows[0]!
    const excess = await this.#excess(own, countMax)
    const last = Math.max(expired, excess.keyed, excess.keyless)
    const hasEnded = ({ hash, offset, at }: StoredTicket): boolean =>
      offset <= expired && at <= before && !hasOutcome(offset, hash)
    // An altered row could make all others look expired.
    if (last >= 0) await checkRows(this.#db, 'job_tickets', { scopes: [groupId] })
    for await (const tickets of this.#before(groupId, last + 1)) {
      if (signal.aborted) return
      const hashes = tickets
        .filter((ticket) => isExcess(ticket, excess) || hasEnded(ticket))
        .map(({ hash }) => hash)
      const isExpired = sql`hash = ANY(${hashes}::uuid[])`
      if (hashes.length > 0)
        await this.#write(
          groupId,
          sql`DELETE FROM job_tickets WHERE ${own} AND ${isExpired} AND ${rechecked(isExpired)}`,
        )
    }
  }

  async #excess(condition: RawBuilder<unknown>, countMax: number): Promise<TicketExcess> {
    const lastOf = async (kind: RawBuilder<unknown>): Promise<number> => {
      const { rows } = await sql<{ last: number }>`
        SELECT message_offset AS last FROM job_tickets WHERE ${condition} AND ${kind}
        ORDER BY message_offset DESC OFFSET ${countMax} LIMIT 1`.execute(this.#db)
      return rows[0]?.last ?? -1
    }
    if ((await lastOf(sql`true`)) < 0) return { keyed: -1, keyless: -1 }
    const isKeyless = sql`starts_with(substr(replace(hash::text, '-', ''), 3), ${KEYLESS_TAG})`
    return { keyed: await lastOf(sql`NOT ${isKeyless}`), keyless: await lastOf(isKeyless) }
  }

  /** Locks the partition first, as a flush does, because both update the same proofs. */
  #write(groupId: number, ...statements: readonly RawBuilder<unknown>[]): Promise<void> {
    return this.#db.transaction().execute(async (transaction) => {
      await sql`SELECT FROM partition_state WHERE group_id = ${groupId} FOR UPDATE`.execute(transaction)
      let changedCount = 0
      for (const statement of statements)
        changedCount += Number((await statement.execute(transaction)).numAffectedRows)
      if (changedCount > 0) await sealing([groupId]).execute(transaction)
    })
  }

  async *#before(groupId: number, end: number): AsyncGenerator<readonly TicketRow[]> {
    for (let last = { offset: -1, hash: 'f'.repeat(32) }; ;) {
      const { rows } = await sql<TicketRow>`
        SELECT ${COLUMNS}, row_hash(ticket) AS "rowHash", row_bucket(ticket) AS bucket FROM job_tickets AS ticket
        WHERE group_id = ${groupId} AND message_offset >= ${last.offset} AND message_offset < ${end}
          AND (message_offset > ${last.offset} OR hash > ${last.hash}::uuid)
        ORDER BY message_offset, ticket.hash LIMIT ${TICKETS_PER_PAGE}`.execute(this.#db)
      if (rows.length > 0) yield rows
      if (rows.length < TICKETS_PER_PAGE) return
      last = rows.at(-1)!
    }
  }
}

/** Rows that were rolled back or discarded together with their proofs still match them. */
export function checkNotRolledBack(storedIndex: number, flushedIndex = 0): void {
  if (storedIndex < flushedIndex || (flushedIndex > 0 && isRestoring(storedIndex)))
    throw new BrokerError(
      'STORAGE_FAILED',
      'the database has lost recent writes, and may lack job tickets; retry later',
      { component: 'broker' },
    )
}
