import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { jobOptionHeaders, PRIORITY_HEADER, type ScheduledDetails, toJobOptionFields } from '@sluice/domain'
import { setCompression } from '@sluice/persistence'
import { sql } from 'kysely'
import { createTestDatabase, type TestDatabase } from '../src/testing/test-database.js'
import { batchAt, delta, record } from './delta.js'

const RETRY = {
  deliveriesMax: 3,
  retryDelayMs: 0,
  retryBackoff: 'exponential',
  retryDelayMsMax: 9,
  retryJitter: false,
} as const
const OPTIONS = [{}, { priority: -(2 ** 31) }, RETRY, { priority: 7, deliveriesMax: 1 }]
const ROWS = [
  { job_priority: 0, job_retry_options: null },
  { job_priority: -(2 ** 31), job_retry_options: null },
  { job_priority: 0, job_retry_options: toJobOptionFields(RETRY) },
  { job_priority: 7, job_retry_options: { max_deliveries: 1 } },
]

let database: TestDatabase

beforeAll(async () => {
  database = await createTestDatabase()
})

afterAll(() => database.drop())

const select = async (source: string) =>
  (await sql.raw(`SELECT job_priority, job_retry_options FROM ${source}`).execute(database.db)).rows

test.each([
  ['pglz', 2],
  ['off', 3],
] as const)(
  "with the compression %s, the view of messages shows each job's own options",
  async (topic, groupId) => {
    await setCompression(database.db, topic)
    const name = Buffer.from(PRIORITY_HEADER)
    const misleading = [
      { key: 'name', value: name },
      { key: 'null', value: null },
      { key: 'long', value: Buffer.from(`\x1e${PRIORITY_HEADER}\x025`.repeat(1000)) },
    ]
    const kinds = [record('a'), record(name, { key: name, headers: misleading }), record(null, { key: name })]
    const records = kinds.flatMap((kind) =>
      OPTIONS.map((options) => ({ ...kind, headers: [...kind.headers, ...jobOptionHeaders(options)] })),
    )
    const batches = [batchAt(0, [...records, record(null)]), batchAt(records.length + 1, [records[7]!])]
    await database.stores.partitions.flush([delta({ groupId, topic, batches })])
    expect(await select(`messages WHERE topic = '${topic}' ORDER BY message_offset`)).toEqual([
      ...kinds.flatMap(() => ROWS),
      { job_priority: null, job_retry_options: null },
      ROWS[3],
    ])
  },
)

test("the view of scheduled messages shows each job's own options", async () => {
  await sql`INSERT INTO schedule_indexes (id, group_id, topic) VALUES (1, 9, 'orders')`.execute(database.db)
  for (const [i, options] of OPTIONS.entries()) {
    const details: ScheduledDetails = {
      headers: { options: '\0,"options":{"priority":1}' },
      ...(i > 0 && { options }),
    }
    await sql`
      INSERT INTO scheduled_messages (due_at, sequence, index_id, value, details)
      VALUES (${i}, ${i}, 1, '', ${JSON.stringify(details)})`.execute(database.db)
  }
  expect(await select('scheduled ORDER BY deliver_at')).toEqual(ROWS)
})
