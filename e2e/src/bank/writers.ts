import type { Sluice } from '@sluice/client'
import { delay, type Random } from '@sluice/foundation'
import type pg from 'pg'
import { ACCOUNTS, TOPIC, type Transfer } from './transfer.js'

const WRITERS = 8
const TRANSFERS_PER_TRANSACTION = 10
/** So few accounts send money that the writers often wait for each other's locks. */
const SENDERS = 8

interface WritersParts {
  readonly sluice: Sluice
  readonly pool: pg.Pool
  readonly random: Random
  /** Resolves when the next transaction may start. */
  readonly pace: (committedCount: number) => Promise<void>
}

/** Commits at least `count` transfers, each with its message in the outbox. A tenth of the transactions roll back. */
export async function writeTransfers(parts: WritersParts, count: number): Promise<void> {
  let committedCount = 0
  const write = async (): Promise<void> => {
    while (committedCount < count) {
      await parts.pace(committedCount)
      // If the database dies during a commit, its table of transfers says whether that commit happened.
      const isCommitted = await transact(parts).catch(() => delay(100))
      if (isCommitted === true) committedCount += TRANSFERS_PER_TRANSACTION
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, write))
}

async function transact({ sluice, pool, random }: WritersParts): Promise<boolean> {
  const transaction = await pool.connect()
  try {
    await transaction.query('BEGIN')
    const { rows } = await transaction.query<Transfer>(
      `WITH sender AS (UPDATE senders SET version = version + $2 WHERE id = $1 RETURNING *)
       INSERT INTO transfers SELECT id, version - $2 + n, floor(random() * $3), 1 + floor(random() * 10000)
       FROM sender, generate_series(1, $2) AS n RETURNING *`,
      [random.below(SENDERS), TRANSFERS_PER_TRANSACTION, ACCOUNTS],
    )
    for (const transfer of rows)
      await sluice.publish(TOPIC, transfer, { key: String(transfer.sender), transaction })
    const commits = random.below(10) > 0
    await transaction.query(commits ? 'COMMIT' : 'ROLLBACK')
    transaction.release()
    return commits
  } catch (error) {
    transaction.release(true)
    throw error
  }
}
