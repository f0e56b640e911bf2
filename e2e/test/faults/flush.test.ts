import { readFileSync } from 'node:fs'
import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import * as fc from 'fast-check'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/index.js'
import { type ApiDocument, operationsOf } from '../../src/drills/requests/api-document.js'
import { stringFields } from '../../src/drills/requests/string-fields.js'

const WAIT_MS = 60_000
const SEED = Number(process.env['SEED'] ?? 26)

let cluster: LocalCluster
let adminKey: string

beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true, brokers: 1, args: ['--access-control'] })
  adminKey = readFileSync(path.join(cluster.dataDirectory, 'admin.key'), 'utf8').trim()
})

afterAll(() => cluster.destroy())

/** The assertions check the shape of responses. */
type Json = ReturnType<typeof JSON.parse>

function send(
  method: string,
  url: string,
  body?: object,
  key = adminKey,
): Promise<{ status: number; body: Json }> {
  return cluster.api.raw(method, url, body && JSON.stringify(body), { authorization: `Bearer ${key}` })
}

async function must(method: string, url: string, body?: object, key?: string): Promise<Json> {
  const response = await send(method, url, body, key)
  expect(response).toMatchObject({ status: 200 })
  return response.body
}

const query = (text: string): Promise<{ value: string }[]> =>
  inDatabase(databaseUrl(cluster, 1), async (client) => (await client.query<{ value: string }>(text)).rows)

async function publish(topic_name: string, message: string): Promise<void> {
  const { producer_id } = await must('POST', '/producer/register', { topic_name })
  await must('POST', '/producer/produce', { producer_id, topic_name, message })
}

const storedIn = async (topic: string): Promise<string[]> =>
  (await query(`SELECT value FROM messages WHERE topic = '${topic}' ORDER BY message_offset`)).map(
    ({ value }) => value,
  )

const brokerHealth = async (): Promise<Json> =>
  (await must('GET', '/health-checks?type=broker')).health_checks[0]

async function stalledSeconds(): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${cluster.process('broker').port}/metrics`)
  return Number(/^sluice_database_flush_stalled_seconds\S* (\S+)$/m.exec(await response.text())![1])
}

/** None of these is valid in a host name, so no string makes the cluster connect anywhere. */
const AWKWARD = [
  '\0',
  '\\u0000',
  '\ud800',
  '\udc00',
  '\uffff',
  '\ufeff',
  '\u2028',
  '😀',
  'é',
  '\r\n',
  "';--",
  '"',
  '\\',
  '$1',
  '%00',
  '{,}',
  '\x1b[2J',
]
const awkwardString = fc
  .tuple(
    fc.string({ unit: 'binary', maxLength: 8 }),
    fc.constantFrom(...AWKWARD),
    fc.constantFrom(1, 1, 2, 99, 3000),
  )
  .map(([start, part, count]) => start + part.repeat(count))

/** Half a character cannot be percent-encoded, so its bytes are sent as a careless client would send them. */
const inUrl = (text: string): string => (text.isWellFormed() ? encodeURIComponent(text) : '%ED%A0%80')

test(`seed ${SEED}: every string field of the API rejects awkward strings or stores them, and flushing continues`, async () => {
  const topic_name = 'orders'
  const { producer_id } = await must('POST', '/producer/register', { topic_name })
  const { consumer_id } = await must('POST', '/consumer/register', { topic_name, ack: 'each' })
  await must('POST', '/producer/produce', { producer_id, topic_name, messages: Array(100).fill('m') })
  const known: Json = {
    producer_id,
    consumer_id,
    broker_id: 1,
    topic: topic_name,
    wait_ms: 0,
    delay_ms: 3_600_000,
  }
  const accepted = new Set<string>()
  let seed = SEED

  const check = async (field: string, request: (text: string) => Promise<{ status: number; body: Json }>) => {
    for (const text of ['a\0b', ...(await fc.sample(awkwardString, { seed: seed++, numRuns: 5 }))]) {
      const { status, body } = await request(text)
      expect({ field, text, isServerError: status >= 500, body }).toMatchObject({
        field,
        text,
        isServerError: false,
      })
      if (status === 200) accepted.add(field)
      // The name of an access key reaches the audit trail through what is done with the key.
      if (status === 200 && field === 'createAccessKey .name')
        await must('POST', '/topics', { name: `t${seed++}` }, String(body.key))
    }
  }

  for (const { operationId, method, path: template, parameters, requestBody } of operationsOf(
    (await must('GET', '/openapi.json')) as ApiDocument,
  )) {
    const { schema = {}, example } = requestBody?.content['application/json'] ?? {}
    const urlWith = (change: Record<string, string>): string => {
      const search = []
      let url = template
      for (const { name, in: place, example: usual } of parameters) {
        if (name === 'topic_name' && 'topic' in change) continue
        const value = change[name] ?? (usual === undefined ? undefined : String(known[name] ?? usual))
        if (place === 'path') url = url.replace(`{${name}}`, value!)
        else if (place === 'query' && value !== undefined) search.push(`${name}=${value}`)
      }
      return search.length === 0 ? url : `${url}?${search.join('&')}`
    }
    const bodyWith = async (change: Json): Promise<object> => {
      const body = Object.fromEntries(
        Object.entries(example!).map(([name, value]) => [name, (known[name] as unknown) ?? value]),
      )
      // With both spellings the second is ignored.
      if ('topic' in change) delete body['topic_name']
      if (operationId === 'createAccessKey') body['scopes'] = ['admin:*']
      if (operationId === 'nack' && 'error' in change) {
        await must('POST', '/producer/produce', { producer_id, topic_name, message: 'm' })
        const { messages } = await must('POST', '/consumer/consume', {
          consumer_id,
          topic_name,
          max_messages: 1,
        })
        body['ack_ids'] = [messages[0].ack_id]
      }
      if (!('messages' in change)) return { ...body, ...(change as object) }
      const [entry] = change.messages
      return {
        producer_id,
        topic_name,
        messages: [typeof entry === 'string' ? entry : { message: 'm', ...entry }],
      }
    }
    for (const { name } of parameters.filter((parameter) => parameter.in !== 'header'))
      await check(`${operationId} ${name}`, (text) => send(method, urlWith({ [name]: inUrl(text) }), example))
    for (const { path: field, fill } of stringFields(schema))
      await check(`${operationId} ${field}`, async (text) =>
        send(method, urlWith({}), await bodyWith(fill(text))),
      )
  }

  // The free-text fields were really stored; otherwise the test would prove nothing.
  expect([...accepted]).toEqual(
    expect.arrayContaining([
      'createAccessKey .name',
      'consumeByBody .worker',
      'nack .error',
      'produce .message',
      'produce .key',
      'produce .message_id',
      'produce .headers{}',
      'produce .messages[].headers.*',
    ]),
  )
  await publish('afterwards', 'marker')
  await eventually(async () => {
    expect(await storedIn('afterwards')).toEqual(['marker'])
    expect(await query(`SELECT 1 FROM topics WHERE name = 'afterwards'`)).toHaveLength(1)
    const partitions: { end: number }[] = (await must('GET', '/topics/orders/partitions')).partitions
    expect(await storedIn('orders')).toHaveLength(partitions.reduce((sum, { end }) => sum + end, 0))
    expect(await query(`SELECT 1 FROM consumer_leases WHERE strpos(lease, 'a\\u0000b') > 0`)).not.toEqual([])
  }, WAIT_MS)
  expect(await brokerHealth()).not.toHaveProperty('flush_stall')
})

test('a partition whose rows the database rejects is reported, blocks no other, and catches up afterwards', async () => {
  await query(`ALTER TABLE partition_state ADD CONSTRAINT unwanted CHECK (topic NOT LIKE 'bad%')`)
  for (const topic of ['bad', 'bad-deleted', 'good']) await publish(topic, 'first')
  const flush_stall = { reason: expect.stringContaining('unwanted'), partitions: ['bad-deleted.1', 'bad.1'] }
  await eventually(async () => expect(await brokerHealth()).toMatchObject({ flush_stall }), WAIT_MS)
  expect((await must('GET', '/brokers')).brokers).toMatchObject([{ flush_stall }])
  await eventually(async () => expect(await stalledSeconds()).toBeGreaterThan(0), WAIT_MS)

  for (const topic of ['bad', 'good']) await publish(topic, 'second')
  await eventually(async () => expect(await storedIn('good')).toEqual(['first', 'second']), WAIT_MS)
  expect((await must('GET', '/topics/bad/messages')).messages).toMatchObject([
    { message: 'first' },
    { message: 'second' },
  ])

  await must('DELETE', '/topics/bad-deleted')
  await eventually(
    async () => expect((await brokerHealth()).flush_stall.partitions).toEqual(['bad.1']),
    WAIT_MS,
  )
  await query('ALTER TABLE partition_state DROP CONSTRAINT unwanted')
  await eventually(async () => {
    expect(await storedIn('bad')).toEqual(['first', 'second'])
    expect(await brokerHealth()).not.toHaveProperty('flush_stall')
    expect(await stalledSeconds()).toBe(0)
  }, WAIT_MS)
})

test('a stalled flush of the metadata is reported, and messages are still flushed', async () => {
  await query(`ALTER TABLE topics ADD CONSTRAINT unwanted CHECK (name <> 'late')`)
  await publish('late', 'm')
  await eventually(async () => {
    expect((await brokerHealth()).flush_stall).toMatchObject({
      reason: expect.stringContaining('unwanted'),
      partitions: [],
    })
    expect(await storedIn('late')).toEqual(['m'])
  }, WAIT_MS)
  await query('ALTER TABLE topics DROP CONSTRAINT unwanted')
  await eventually(async () => expect(await brokerHealth()).not.toHaveProperty('flush_stall'), WAIT_MS)
})
