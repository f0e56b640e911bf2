import { beforeAll, expect, test } from '@jest/globals'
import { DATABASE_SCHEMA, type InboxOptions } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { BlockingSession } from '../../../src/simulation/postgres/blocking-session.js'
import { SimulatedPool } from '../../../src/simulation/postgres/simulated-pool.js'
import { sluice, topic, useCluster } from '../fixture.js'

const WAIT_MS = 120_000
const VALUES = Array.from({ length: 40 }, (_, i) => i)
let session: BlockingSession

useCluster({
  clientPerTest: true,
  client: { timeoutMs: WAIT_MS },
  topics: { prefix: 'inbox', partitions: 2 },
})
beforeAll(() => {
  session = BlockingSession.withEmptyDatabase()
  session.query(DATABASE_SCHEMA)
  session.query('CREATE TABLE bookings (topic text, value integer)')
})

const bookings = () =>
  session.query('SELECT value FROM bookings WHERE topic = $1 ORDER BY 1', [topic]).map(({ value }) => value)
const publish = () =>
  sluice.publishAll(
    topic,
    VALUES.map((value) => ({
      value,
      key: String(value),
      headers: { kind: value % 2 === 0 ? 'even' : 'odd' },
    })),
  )

/** Books the group's messages until it has no lag. */
async function drain(group: string, options: Partial<InboxOptions> = {}) {
  const errors: unknown[] = []
  const database = new SimulatedPool(session, () => undefined)
  const worker = sluice.workBatch(
    topic,
    { ...options, group, database, onError: (error) => void errors.push(error) },
    async (messages, transaction) => {
      for (const { text } of messages)
        await transaction.query('INSERT INTO bookings VALUES ($1, $2)', [topic, text])
    },
  )
  await eventually(async () => expect(await stateOf(group)).toMatchObject({ lag: 0 }), WAIT_MS)
  await worker.close()
  expect(errors).toEqual([])
}

async function stateOf(group: string) {
  const { consumer_id } = await sluice.request('GET', `/topics/${topic}/groups/${group}`)
  const { size } = await sluice.request('GET', `/size?topic=${topic}&consumer_id=${String(consumer_id)}`)
  return { consumer_id, lag: size }
}

/** Leaves the group's applied messages unacknowledged, as a crash before their acks does. */
async function forgetAcks(group: string) {
  const { consumer_id } = await stateOf(group)
  await sluice.request('POST', '/consumer/seek', { topic, consumer_id, to: 'earliest' })
}

test('a replacement skips what the groups before it have applied, and applies the rest', async () => {
  await publish()
  await drain('first', { filter: { headers: { kind: 'even' } } })
  // The filter's gaps are packed into bitmaps.
  session.query(
    'SELECT sluice.inbox_pack(stream, 0) FROM (SELECT DISTINCT stream FROM sluice.inbox) AS streams',
  )
  expect(session.query('SELECT 1 FROM sluice.inbox WHERE bitmap IS NOT NULL')).toHaveLength(2)
  await forgetAcks('first')
  await sluice.queue(topic, { group: 'second' }).create({ from: { group: 'first' }, filter: null })

  await drain('third', { from: { group: 'second' } })

  expect(bookings()).toEqual(VALUES)
})

test("a replacement ignores the rows of another group, and of an earlier one with the old group's name", async () => {
  await publish()
  for (const group of ['other', 'old']) await drain(group)
  const { consumer_id } = await stateOf('old')
  await sluice.request('POST', '/consumer/deregister', { topic, consumer_id, force: true })
  await sluice.queue(topic, { group: 'old' }).create({ from: 'earliest' })

  await drain('new', { from: { group: 'old' } })

  expect(bookings()).toEqual(VALUES.flatMap((value) => [value, value, value]))
})
