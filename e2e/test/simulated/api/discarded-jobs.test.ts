import { describe, expect, test } from '@jest/globals'
import type { OutgoingMessage } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../command.js'
import { cluster, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { countOf, peek } from './queries.js'

type Fields = Record<string, unknown>
type Member = Awaited<ReturnType<typeof joinGroup>>

const WAIT_MS = 120_000
/** Long enough for several checks of failures, which would restore one whose dead letter was left. */
const SETTLED_MS = 5000
const COUNTS = { cancel: 'cancelled', retry: 'retried', discard: 'discarded' } as const

useCluster({
  env: { BROKER_RETENTION_CHECK_MS: '1000' },
  client: { timeoutMs: WAIT_MS },
  topics: { prefix: 'discard', partitions: 1 },
})

const join = (settings: object = {}) => joinGroup(sluice, topic, { deliveries_max: 1, ...settings })
const add = (values: readonly string[], options: Omit<OutgoingMessage, 'value'> = {}) =>
  sluice.publishAll(
    topic,
    values.map((value) => ({ value, ...options })),
  )
const many = (length: number) => Array.from({ length }, (_, i) => `job ${i}`)
const step = (action: string, fields: object) =>
  sluice.request('POST', `/topics/${topic}/${action}-jobs`, fields)
const discard = (id: string, group = 'workers') =>
  sluice.request('POST', `/topics/${topic}/jobs/${id}/discard`, { group })
const becomes = (read: () => unknown, expected: unknown) =>
  eventually(async () => expect(await read()).toEqual(expected), WAIT_MS)

/** Fails the available jobs, and returns their ids. */
async function fail(member: Member, countMax = 1000, error = 'down'): Promise<readonly string[]> {
  const jobs = await member.take(countMax)
  await member.settle('nack', jobs, { error })
  await delay(SETTLED_MS)
  return jobs.map(({ job_id }) => job_id)
}

/** Runs a whole operation. With `sendCount`, it drops the responses to all but the last copy of each request. */
async function run(action: keyof typeof COUNTS, fields: Fields, sendCount = 1) {
  const sums = { count: 0, skipped: 0 }
  let after: unknown
  do {
    for (let i = 1; i < sendCount; i++) await step(action, { ...fields, after })
    const response = await step(action, { ...fields, after })
    sums.count += response[COUNTS[action]] as number
    sums.skipped += (response['skipped'] ?? 0) as number
    after = response['next']
  } while (after !== undefined)
  return sums
}

test('a discard ends a failure, removes its dead letter and unblocks its key, and changes no other job', async () => {
  const member = await join({ order: 'key', on_dead_letter: 'block' })
  await add(['first', 'second'], { key: 'a' })
  const [id] = await fail(member, 1)
  expect(await member.take()).toEqual([])
  expect(await discard(id!)).toMatchObject({ discarded: true, job: { state: 'unknown' } })
  expect(await peek(`${topic}.dead`)).toEqual([])
  const [second] = await member.take()
  expect(await discard(second!.job_id)).toMatchObject({ discarded: false, job: { state: 'active' } })
  await delay(SETTLED_MS)
  expect(await discard(id!)).toMatchObject({ discarded: false, job: { state: 'unknown' } })
})

test('concurrent discards of 1,000 jobs all succeed', async () => {
  const member = await join()
  await add(many(1000))
  const responses = await Promise.all((await fail(member)).map((id) => discard(id)))
  expect(responses.filter(({ discarded }) => discarded === true)).toHaveLength(1000)
  expect([await countOf('failed'), await peek(`${topic}.dead`)]).toEqual([0, []])
})

test('a bulk discard keeps the dead letters of other groups and topics', async () => {
  const shared = { dead_letter_topic: `${topic}-shared` }
  await sluice.publish(`${topic}-other`, 'other')
  const other = await joinGroup(sluice, `${topic}-other`, { deliveries_max: 1, ...shared })
  await fail(other)
  const [own, audit] = [await join(shared), await join({ group: 'audit', ...shared })]
  await add(['a', 'b'])
  for (const member of [own, audit, own, audit]) await fail(member, 1)
  expect(await run('discard', { all: true, dry_run: true })).toEqual({ count: 2, skipped: 0 })
  expect(await run('discard', { all: true }, 2)).toEqual({ count: 2, skipped: 0 })
  await delay(SETTLED_MS)
  expect(await peek(shared.dead_letter_topic)).toEqual(['other', 'a', 'b'])
  expect([await countOf('failed'), await countOf('failed', 'audit')]).toEqual([0, 2])
})

test('a request leaves alone the jobs that were retried after its cursor, even if they have failed again', async () => {
  const member = await join()
  await add(['again', 'waiting', 'failed'])
  const [again, waiting] = await fail(member)
  const after = (await step('discard', { all: true }))['next']
  await sluice.job(again!).retry()
  await fail(member)
  await sluice.job(waiting!).retry()
  expect(await step('discard', { all: true, after })).toMatchObject({ discarded: 1 })
  expect([await peek(`${topic}.dead`), await member.drain()]).toEqual([['again'], [['waiting']]])
})

test("a retry's cursor does not resume a discard", async () => {
  const member = await join()
  await add(['a'])
  await fail(member)
  const selection = { all: true, states: ['failed'] }
  const after = (await step('retry', selection))['next']
  await expect(step('discard', { ...selection, after })).rejects.toThrow('to the same request')
})

test.each([
  ['retention', { retention_ms: 1000 }, {}],
  [
    'compaction, while it blocks its key',
    { retention_by_key: true },
    { order: 'key', on_dead_letter: 'block' },
  ],
])('only `all` discards a job whose message was deleted by %s', async (_cause, topicSettings, settings) => {
  const member = await join(settings)
  await add(['old'], { key: 'a' })
  await fail(member)
  await add(['new'], { key: 'a' })
  await sluice.request('PATCH', `/topics/${topic}`, topicSettings)
  await eventually(async () => expect(await peek(topic)).not.toContain('old'), 10 * WAIT_MS)
  expect(await run('discard', { key: 'a' })).toEqual({ count: 0, skipped: 1 })
  expect(await countOf('failed')).toBe(1)
  expect(await run('discard', { all: true })).toEqual({ count: 1, skipped: 0 })
  expect([await countOf('failed'), await peek(`${topic}.dead`)]).toEqual([0, []])
})

describe('after a split', () => {
  async function split(): Promise<readonly string[]> {
    const old = await join()
    for (const type of ['a', 'b']) await add([type], { headers: { type } })
    return fail(old)
  }
  const replace = (type: string) =>
    join({ group: type, start: { group: 'workers' }, filter: { headers: { type } } })

  test('a job does not inherit the failure of its predecessor, whose name reaches every part', async () => {
    const [a] = await split()
    await replace('a')
    expect(await discard(a!, 'a')).toMatchObject({ discarded: true, job: { state: 'unknown' } })
    expect(await run('discard', { all: true })).toEqual({ count: 1, skipped: 0 })
    expect(await peek(`${topic}.dead`)).toEqual([])
  })

  test("a part keeps another part's dead letter, although the deleted message no longer shows its owner", async () => {
    await split()
    await sluice.request('PATCH', `/topics/${topic}`, { retention_ms: 1000 })
    await becomes(() => peek(topic), [])
    for (const type of ['a', 'b']) await replace(type)
    expect(await run('discard', { group: 'a', all: true })).toEqual({ count: 1, skipped: 1 })
    expect(await peek(`${topic}.dead`)).toEqual(['b'])
    expect(await run('discard', { all: true })).toEqual({ count: 1, skipped: 0 })
    expect([await countOf('failed'), await peek(`${topic}.dead`)]).toEqual([0, []])
  })
})

describe.each([
  ['cancel', 'waiting'],
  ['cancel', 'delayed'],
  ['retry', 'failed'],
  ['discard', 'failed'],
] as const)('%s-jobs for %s jobs', (action, state) => {
  const options = state === 'delayed' ? { delayMs: 3_600_000 } : {}

  test('a search selects what a list shows', async () => {
    const member = await join()
    await add(['keyed'], { ...options, dedupKey: 'order-7' })
    await add(['named'], { ...options, headers: { name: 'welcome' } })
    await add(['a needle', 'kept'], options)
    if (state === 'failed') await fail(member)
    for (const search of [{ dedup_key: 'order-7' }, { search: 'welc' }, { text: 'needle' }]) {
      expect(await run(action, { ...search, dry_run: true })).toEqual({ count: 1, skipped: 0 })
      expect(await run(action, search)).toEqual({ count: 1, skipped: 0 })
    }
    expect(await sluice.request('GET', `/topics/${topic}/jobs?state=${state}`)).toMatchObject({
      jobs: [{ message_preview: 'kept' }],
    })
  })

  test('a limit holds across pages, although every request is sent twice', async () => {
    const member = await join()
    await add(many(1300), options)
    if (state === 'failed') for (let i = 0; i < 2; i++) await fail(member)
    for (const limit of [1, 1100])
      expect(await run(action, { all: true, limit, dry_run: true })).toMatchObject({ count: limit })
    await run(action, { all: true, limit: 1100 }, 2)
    expect(await countOf(state)).toBe(200)
    expect(await run(action, { all: true, limit: 3 })).toMatchObject({ count: 3 })
    expect(await run(action, { all: true, limit: 500 })).toMatchObject({ count: 197 })
  })
})

test('a job that matches only after a cursor has named others does not exceed the limit', async () => {
  const member = await join()
  await add(['first', 'late', 'third'])
  const [first, late, third] = await member.take()
  await member.settle('nack', [first!, third!])
  await delay(SETTLED_MS)
  const after = (await step('discard', { all: true, limit: 2 }))['next']
  await member.settle('nack', [late!])
  await delay(SETTLED_MS)
  await expect(step('discard', { all: true, limit: 3, after })).rejects.toThrow('to the same request')
  expect(await step('discard', { all: true, limit: 2, after })).toMatchObject({ discarded: 2 })
  expect(await peek(`${topic}.dead`)).toEqual(['late'])
})

test('a limited cancellation finds a delayed job that becomes due after a cursor has named it', async () => {
  const member = await join()
  await add(['due'], { delayMs: 10_000 })
  const selection = { all: true, states: ['delayed'], limit: 5 }
  let after = (await step('cancel', selection))['next']
  await becomes(() => countOf('waiting'), 1)
  while (after !== undefined) after = (await step('cancel', { ...selection, after }))['next']
  expect(await member.drain()).toEqual([])
})

test('a search or a limit skips the delayed jobs of a consumer without a group, and these do not use up the limit', async () => {
  await join()
  await sluice.request('POST', '/consumer/register', {
    topic,
    ack: 'each',
    filter: { headers: { type: 'news' } },
  })
  await add(['shared job'], { delayMs: 3_600_000, headers: { type: 'news' } })
  await add(['own job'], { delayMs: 3_700_000 })
  expect(await run('cancel', { text: 'job', limit: 2 })).toEqual({ count: 1, skipped: 1 })
  expect(await run('cancel', { text: 'job', limit: 1, for_all_groups: false })).toEqual({
    count: 1,
    skipped: 0,
  })
  const { count } = await sluice.request('GET', `/topics/${topic}/scheduled`)
  expect([await countOf('delayed'), count]).toEqual([0, 1])
})

test('an empty search or an invalid limit is rejected, and cancelling failed jobs points to discarding', async () => {
  await join()
  const invalid = [
    ...['dedup_key', 'text', 'search'].flatMap((name) => [
      { key: 'a', [name]: null },
      { [name]: '' },
      { all: true, [name]: 'a' },
    ]),
    ...[null, 0, -1, 1.5].map((limit) => ({ all: true, limit })),
    { limit: 1 },
  ]
  for (const action of Object.keys(COUNTS))
    for (const fields of invalid)
      await expect(step(action, fields)).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
  await expect(step('discard', { all: true, states: ['retrying'] })).rejects.toThrow(
    'must be completed or failed',
  )
  await expect(step('cancel', { all: true, states: ['failed'] })).rejects.toThrow('discard')
})

test('the CLI discards one job, and counts and asks before it discards many', async () => {
  const job = (command: string, ...args: string[]) => runSluice(['job', command, topic, ...args], cluster)
  const member = await join()
  await add(many(5))
  const [id] = await fail(member, 4, 'smtp timeout')
  const [kept] = await fail(member)
  expect(await job('discard', id!)).toMatchObject({
    code: 0,
    output: expect.stringContaining('Discarded job'),
  })
  expect(await job('discard', id!)).toMatchObject({ code: 3 })
  expect((await job('list', '--search', 'smtp')).output).not.toContain(kept)
  expect((await job('discard-all', '--search', 'smtp')).output).toMatch(/Would discard 3 failed jobs.*--yes/)
  expect((await job('discard-all', '--search', 'smtp', '--limit', '2', '--yes')).output).toContain(
    'Discarded 2 jobs.',
  )
  expect((await job('retry-all', '--text', 'job', '--limit', '1', '--yes')).output).toContain(
    'Retried 1 job.',
  )
  expect(await peek(`${topic}.dead`)).toEqual(['job 4'])
})

test('a retry with states changes only a job in one of them', async () => {
  const member = await join({ deliveries_max: 2, retry_delay_ms: 3_600_000 })
  await add(['job'])
  const [id] = await fail(member)
  const job = sluice.job(id!)
  expect(await job.retry({ states: ['failed'] })).toMatchObject({ retried: false, state: 'retrying' })
  expect(await job.retry({ states: ['retrying'] })).toMatchObject({ retried: true })
  await fail(member)
  expect(await job.retry({ states: ['retrying'] })).toMatchObject({ retried: false, state: 'failed' })
  await expect(job.retry({ states: ['completed' as never] })).rejects.toThrow(
    'states must be retrying or failed',
  )
  expect(await job.retry({ states: ['failed'] })).toMatchObject({ retried: true })
})
