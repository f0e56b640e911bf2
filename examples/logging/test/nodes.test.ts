import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { get } from 'node:http'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { until } from '@sluice/e2e'
import { RunningLog } from './running-log.js'

const CLOCK_ERRORS = [-500, 180, 500]
const LIMIT_MS = 60_000

let log: RunningLog
beforeAll(async () => {
  log = await RunningLog.start(`--clock-errors=${CLOCK_ERRORS.join()}`)
}, 120_000)
afterAll(async () => {
  expect(await log.stop()).toBe(0)
})

const recordsOf = async (service: string): Promise<unknown> =>
  (await log.call(1, `/logs/?service=${service}`)).body

test('another site can link to the page, and cannot read the log', async () => {
  const statusOf = (path: string, headers: Record<string, string>): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      get(`${log.urls[0]!}${path}`, { headers, agent: false }, (response) =>
        resolve(response.resume().statusCode),
      ).on('error', reject)
    })
  expect(await statusOf('/logs', { host: 'other.test' })).toBe(403)
  expect(await statusOf('/logs', { 'sec-fetch-site': 'cross-site' })).toBe(403)
  expect(await statusOf('/', { 'sec-fetch-site': 'cross-site' })).toBe(200)
})

test('a record that is sent to all nodes at once is stored once', async () => {
  const record = { id: randomUUID(), service: 'twice', message: 'one of a kind', level: 'warn' }
  const responses = await Promise.all([1, 2, 3, 1, 2, 3].map((node) => log.send(node, record)))
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 200, 200, 200, 200])
  const duplicates = responses.filter(({ body }) => (body as { duplicate?: true }).duplicate)
  expect(duplicates).toHaveLength(5)
  expect(await recordsOf('twice')).toEqual([expect.objectContaining(record)])
})

test('nodes correct the times of their machines, whose clocks are wrong', async () => {
  const writtenAt = Date.now()
  // In the order of the wrong clocks the records would be 1, 2, 3.
  for (const [place, error] of CLOCK_ERRORS.entries()) {
    const timestamp = writtenAt - 100 * place + error
    await log.send(place + 1, { service: 'clocks', message: String(place + 1), timestamp })
  }
  const records = (await recordsOf('clocks')) as { message: string; timestamp: number }[]
  expect(records.map(({ message }) => message)).toEqual(['3', '2', '1'])
  for (const { message, timestamp } of records)
    expect(Math.abs(timestamp - (writtenAt - 100 * (Number(message) - 1)))).toBeLessThan(50)
})

test('one node is the primary, and every clock is right once it is corrected', async () => {
  const { body } = await log.call(2, '/status')
  const { nodes } = body as {
    nodes: { role: string; term: number; clock_offset_ms: number; skew_ms: number }[]
  }
  expect(nodes.map(({ role }) => role).sort()).toEqual(['backup', 'backup', 'primary'])
  expect(new Set(nodes.map(({ term }) => term)).size).toBe(1)
  for (const [place, { clock_offset_ms: offset, skew_ms: skew }] of nodes.entries()) {
    expect(Math.abs(offset + CLOCK_ERRORS[place]!)).toBeLessThan(50)
    expect(Math.abs(skew)).toBeLessThan(50)
  }
})

test.each([
  ['no message', { service: 'bad' }],
  ['a field that is not known', { service: 'bad', message: 'a', colour: 'red' }],
  ['a time in seconds', { service: 'bad', message: 'a', timestamp: 1_772_271_000 }],
  ['an id that is no UUID', { service: 'bad', message: 'a', id: '7' }],
  ['a level that does not exist', { service: 'bad', message: 'a', level: 'loud' }],
  ['half of an emoji', { service: 'bad', message: '😀'.slice(0, 1) }],
  ['one bad record among good ones', [{ service: 'bad', message: 'a' }, { service: 'bad' }]],
  ['an empty list', []],
])('%s is refused, and nothing is stored', async (_name, body) => {
  expect(await log.send(1, body)).toMatchObject({ status: 400, body: { code: 'INVALID_REQUEST' } })
  expect(await recordsOf('bad')).toEqual([])
})

test('records are neither changed nor deleted', async () => {
  for (const method of ['PUT', 'DELETE'])
    expect(await log.call(1, `/logs/${randomUUID()}`, { method })).toMatchObject({
      status: 405,
      body: { code: 'APPEND_ONLY' },
    })
})

test('clients of the earlier system are served with their fields', async () => {
  const { status } = await log.send(1, { name: 'cluster_test', password: 'abc' })
  expect(status).toBe(200)
  expect(await recordsOf('cluster_test')).toMatchObject([{ service: 'cluster_test', message: 'abc' }])
})

test('a stream without a time begins with the newest 10,000 records', async () => {
  const batch = (start: number): unknown[] =>
    Array.from({ length: 1000 }, (_, i) => ({ service: 'many', message: String(start + i) }))
  for (let start = 0; start < 11_000; start += 1000) await log.send(1, batch(start))
  const response = await fetch(`${log.urls[0]!}/logs/stream`)
  let text = ''
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    text += chunk
    if (text.includes('"message":"1000"')) break
  }
  expect(text).not.toContain('"message":"999"')
})

test('a node that dies is started again, and others take its records meanwhile', async () => {
  const { stdout } = await promisify(execFile)('pgrep', [
    '-P',
    String(log.pid),
    '-f',
    'main.js node .*--id=1',
  ])
  process.kill(Number(stdout), 'SIGKILL')
  expect(await log.send(2, { service: 'survivor', message: 'still here' })).toMatchObject({ status: 200 })
  await until(
    async () => ((await recordsOf('survivor')) as unknown[]).length === 1,
    LIMIT_MS,
    () => 'the node is not started again',
  )
})
