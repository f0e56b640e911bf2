import { getEventListeners } from 'node:events'
import { readFileSync } from 'node:fs'
import { afterEach, expect, test } from '@jest/globals'
import { API } from '@sluice/contracts'
import { SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { unknownJobError } from '../src/jobs/job-status.js'
import { failure, StubCluster } from './stub-cluster.js'

let stub: StubCluster
let sluice: Sluice
afterEach(async () => {
  await sluice.close()
  await stub.stop()
})

async function connect(respond: Parameters<typeof StubCluster.start>[0]): Promise<void> {
  stub = await StubCluster.start(respond)
  sluice = new Sluice(stub.url)
}

function codeOf(parse: () => unknown): unknown {
  try {
    parse()
    return 'valid'
  } catch (error) {
    return (error as { code?: unknown }).code
  }
}

test("the library and the cluster agree with the job ids that also test Python's parser", async () => {
  await connect(() => 'silence')
  const { topic, valid, invalid } = JSON.parse(readFileSync('libs/contracts/test/job-ids.json', 'utf8')) as {
    readonly topic: string
  } & Record<'valid' | 'invalid', Record<string, string>>
  for (const [name, id] of Object.entries({ ...valid, ...invalid })) {
    const cluster = codeOf(() => API.getJob.request.parse({ params: { topic, job_id: id } }))
    const code = name in valid ? 'valid' : 'INVALID_REQUEST'
    expect([name, cluster, codeOf(() => sluice.job({ topic, id }))]).toEqual([name, code, code])
  }
})

test('the library and the cluster accept the same job ids', async () => {
  await connect(() => 'silence')
  const random = new SeededRandom(1)
  const parts = [
    'key',
    'ticket',
    'ticket:3.17',
    'ticket:6f1c2a52-8d0e-4b7a-9c55-2f4f1f0b7e11',
    't.1',
    't.0',
    'u.1',
    '.1',
    '0',
    '1',
    '17',
    '-5',
    '',
    '\n',
    '1e3',
    '9'.repeat(16),
    'é'.repeat(200),
  ]
  const codes = new Set<unknown>()
  for (let i = 0; i < 3000; i++) {
    const id = Array.from({ length: 2 + random.below(3) }, () => parts[random.below(parts.length)]).join(':')
    const code = codeOf(() => API.getJob.request.parse({ params: { topic: 't', job_id: id } }))
    expect([id, codeOf(() => sluice.job({ topic: 't', id }))]).toEqual([id, code])
    codes.add(code)
  }
  expect(codes).toEqual(new Set(['valid', 'INVALID_REQUEST']))
})

test.each(['status', 'cancel', 'retry', 'result'] as const)(
  'job.%s() rejects a group instead of ignoring it',
  async (name) => {
    await connect(() => failure('INVALID_REQUEST'))
    const job: Record<typeof name, (options: object) => Promise<unknown>> = sluice.job('t.1:0:0')
    await expect(job[name]({ group: 'g' })).rejects.toThrow('Pass it to job()')
    expect(stub.requests).toEqual([])
  },
)

test('1,000 result() calls share ten requests, and small polls are merged', async () => {
  await connect(() => 'silence')
  const wait = (offset: number): void =>
    void sluice
      .job(`t.1:${offset}:0`)
      .result()
      .catch(() => undefined)
  for (let offset = 0; offset < 1000; offset++) wait(offset)
  for (let count = 10; count <= 19; count++) {
    if (count > 10) wait(1000 + count)
    await eventually(() => expect(stub.requests).toHaveLength(count))
  }
  expect(stub.requests.at(-1)!.body['jobs']).toHaveLength(9)
})

test('thousands of calls that wait on one signal add only the listeners of the requests in flight', async () => {
  await connect(() => 'silence')
  const stop = new AbortController()
  const { signal } = stop
  const waits = Array.from({ length: 2000 }, (_, offset) => [
    sluice.job(`t.1:${offset}:0`).result({ signal }),
    sluice.jobs('t', { signal }).next(),
  ]).flat()
  const ended = Promise.all(waits.map((wait) => wait.catch((reason: unknown) => reason)))
  await eventually(() => expect(stub.requests.length).toBeGreaterThan(64))
  expect(getEventListeners(signal, 'abort').length).toBeLessThan(100)
  stop.abort()
  expect(new Set(await ended)).toEqual(new Set([signal.reason]))
})

test('commands by dedup key are sent, and sent again, for the job that had the key', async () => {
  const job = { job_id: 't.1:0:0', state: 'waiting' }
  await connect(({ path }, nth) => (path.endsWith('cancel') && nth === 1 ? 'hang up' : { job }))
  await sluice.job({ topic: 't', dedupKey: 'k' }).cancel()
  await sluice.job({ topic: 't', dedupKey: 'k' }).retry()
  expect(stub.requests.map(({ path }) => decodeURIComponent(path).replace('/topics/t/jobs/', ''))).toEqual([
    'key:k?group=workers',
    't.1:0:0/cancel',
    't.1:0:0/cancel',
    'key:k?group=workers',
    't.1:0:0/retry',
  ])
})

test('0.10.0, which always moves a job for every group, gets a move again without for_all_groups only if that is true', async () => {
  const unknown = failure('INVALID_REQUEST', {
    message: 'unknown field "for_all_groups"; the valid fields are group',
  })
  const moved = { job: { job_id: 't.1:0:0', state: 'delayed' }, promoted: 1 }
  await connect(({ body }) => ('for_all_groups' in body ? unknown : moved))
  const job = sluice.job('t.1:0:0')
  for (const move of [
    (forAllGroups: boolean) => job.promote({ forAllGroups }),
    (forAllGroups: boolean) => job.reschedule({ delayMs: 1, forAllGroups }),
    (forAllGroups: boolean) => sluice.queue('t').promoteJobs({ all: true, forAllGroups }),
  ]) {
    await move(true)
    await expect(move(false)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    expect(stub.requests.splice(0).map(({ body }) => body['for_all_groups'])).toEqual([
      true,
      undefined,
      false,
    ])
  }
})

test("a message that the library's earlier attempt stored is no duplicate", async () => {
  const stored = { partition: 't.1', offset: 0, timestamp: 0, duplicate: true }
  await connect(() => ({ producer_id: 1, messages: [{ ...stored, retried: true }, stored] }))
  const receipts = await Promise.all(['a', 'b'].map((dedupKey) => sluice.publish('t', '', { dedupKey })))
  expect(receipts.map(({ duplicate }) => duplicate)).toEqual([undefined, true])
})

test('the error for an unknown job mentions the outbox only where it can be the cause', async () => {
  await connect(() => 'silence')
  const messageOf = (id: string): string =>
    unknownJobError({ id, receiptId: id, topic: 't', group: 'workers', state: 'unknown', attempts: 0 })
      .message
  const ticket = 'ticket:6f1c2a52-8d0e-4b7a-9c55-2f4f1f0b7e11:'
  expect(messageOf('key:order-7')).toBe(
    'Topic t has no job with the dedup key "order-7". None has arrived yet, its group\'s filter skips it, or its outcome is no longer stored.',
  )
  expect(messageOf(`${ticket}order-7`)).toMatch(/sluice\.outbox_failed\.$/)
  expect(() => sluice.job({ topic: 't' } as never)).toThrow('expects the result')
})
