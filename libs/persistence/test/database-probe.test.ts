import { expect, test } from '@jest/globals'
import { createTestDatabase } from '@sluice/persistence/testing'
import { sql } from 'kysely'
import { probeDatabase } from '../src/database-probe.js'

test('databases on one server identify it alike, whatever their role and time zone', async () => {
  const [one, other] = [await createTestDatabase(), await createTestDatabase()]
  try {
    const { serverId } = await probeDatabase(one.db)
    expect(serverId).toMatch(/^\d{10}\.\d+$/)
    const unprivileged = await other.db.transaction().execute(async (db) => {
      await sql`SET LOCAL ROLE pg_read_all_data`.execute(db)
      await sql`SET LOCAL TIME ZONE 'Asia/Tokyo'`.execute(db)
      return probeDatabase(db)
    })
    expect(unprivileged.serverId).toBe(serverId)
  } finally {
    await Promise.all([one.drop(), other.drop()])
  }
})
