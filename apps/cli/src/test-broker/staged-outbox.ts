import { DATABASE_SCHEMA, Sluice } from '@sluice/client'
import pg from 'pg'
import { ensureDatabase } from '../supervisor/database-server.js'

const DATABASE = 'staged_outbox'

interface StagedOutboxParts {
  readonly postgresUrl: string
  readonly url: string
  readonly key: string | undefined
}

/**
 * Relays the outbox rows of a test, which stay uncommitted in the application's database. They are copied into a database
 * of the test broker, so that the real relay publishes them.
 * @param rows a JSON array of rows of `sluice.outbox`
 * @throws SluiceError NOT_DRAINED, for example if the cluster rejects a message
 */
export async function relayRows(rows: string, { postgresUrl, url, key }: StagedOutboxParts): Promise<void> {
  const pool = new pg.Pool({ connectionString: await ensureDatabase(postgresUrl, DATABASE) })
  pool.on('error', () => undefined)
  try {
    await pool.query(DATABASE_SCHEMA)
    // The test may have deleted its topics, which a relay with the earlier rounds would take for a restore.
    await pool.query('TRUNCATE sluice.outbox, sluice.outbox_rounds, sluice.outbox_failed')
    const inserted = await pool.query<{ outbox: string | null }>(
      `INSERT INTO sluice.outbox OVERRIDING SYSTEM VALUE SELECT * FROM json_populate_recordset(NULL::sluice.outbox, $1)
       RETURNING substring(topic FROM '^(.*)/') AS outbox`,
      [rows],
    )
    for (const outbox of new Set(inserted.rows.map((row) => row.outbox ?? undefined))) {
      const sluice = new Sluice(url, { key, outbox })
      try {
        // `drained` reports the errors.
        const relay = sluice.outbox(pool, { onError: () => undefined })
        await relay.start()
        await relay.drained()
      } finally {
        await sluice.close()
      }
    }
  } finally {
    await pool.end()
  }
}
