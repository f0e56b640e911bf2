import { expect, test } from '@jest/globals'
import type { Job, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, connect, sluice, useCluster } from '../fixture.js'
import { listed } from './queries.js'

const ADMIN_KEY = 'x'.repeat(40)
const WAIT_MS = 60_000
const DAY_MS = 86_400_000
const KINDS = [{}, { scheduleId: 's' }, { dedupKey: 'd' }]

useCluster({
  brokers: 3,
  env: { SLUICE_ADMIN_KEY: ADMIN_KEY },
  client: { timeoutMs: WAIT_MS },
  clientPerTest: true,
})

const codeOf = (error: unknown) => (error as SluiceError).code
const outcomeOf = (job: Job) => job.result({ timeoutMs: WAIT_MS }).catch(codeOf)
const add = async (topic: string, value: string, options = {}) =>
  sluice.job(await sluice.publish(topic, value, { delayMs: DAY_MS, ...options }))
const register = (topic: string, more = {}) =>
  sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each', ...more })

/** Starts a worker whose result is the message, and returns the messages that it has received. */
async function echo(topic: string): Promise<readonly string[]> {
  const texts: string[] = []
  await sluice.createTopic(topic, { partitions: 2 })
  await register(topic)
  void sluice.work(topic, { results: true, concurrency: 100, onError: () => undefined }, ({ text }) => {
    texts.push(text)
    return text
  })
  return texts
}

test('a loop that postpones each listed job meets it once', async () => {
  const topic = 'postponed'
  await echo(topic)
  const values = Array.from({ length: 150 }, (_, i) => String(i))
  await Promise.all(values.map((value, i) => add(topic, value, i % 2 === 0 ? {} : { scheduleId: value })))
  let count = 0
  for await (const job of sluice.jobs(topic, { state: 'delayed', limit: 200 })) {
    await sluice.job(job).reschedule({ delayMs: 2 * DAY_MS })
    count++
  }
  expect(count).toBe(values.length)
})

test('each delayed job has its own result, whether or not it shares a ticket, also after a restart', async () => {
  await echo('many')
  const values = Array.from({ length: 150 }, (_, n) => String(n))
  const messages = values.map((value, n) => ({
    value,
    delayMs: n < 140 ? 1000 : 1000 - n,
    key: n > 120 ? value : 'a',
  }))
  const ids = await sluice.publishAll('many', messages, { jobIds: true })
  const results = () => Promise.all(ids.map((id) => outcomeOf(sluice.job({ topic: 'many', id }))))
  expect(await results()).toEqual(values)
  await cluster.down()
  await cluster.up()
  expect(await results()).toEqual(values)
  expect(await outcomeOf(sluice.job({ topic: 'many', id: ids[5]!.replace('.', '.1') }))).toBe('JOB_UNKNOWN')
})

test('a retry with another due time returns the original job, also after its release', async () => {
  const topic = 'retried'
  await echo(topic)
  const values = ['a', 'b', 'c']
  const publish = () =>
    Promise.all(values.map((id) => sluice.publish(topic, id, { id, deliverAt: Date.now() + 2000 })))
  const duplicates = (await publish()).map((receipt) => ({ ...receipt, duplicate: true }))
  await delay(100)
  expect(await publish()).toEqual(duplicates)
  await delay(5000)
  expect(await Promise.all((await publish()).map((one) => outcomeOf(sluice.job(one))))).toEqual(values)
})

test('publishAll() returns the id of a delayed job to a key that can only publish', async () => {
  await echo('scoped')
  const created = await sluice.request('POST', '/access-keys', { scopes: ['publish:scoped'] })
  const writer = connect({ key: created['key'] as string })
  const [id] = await writer.publishAll('scoped', [{ value: 'a', delayMs: 1 }], { jobIds: true })
  await writer.close()
  expect(await outcomeOf(sluice.job({ topic: 'scoped', id: id! }))).toBe('a')
})

test.each(KINDS)('a job with %j keeps its id and its message through several moves', async (kind) => {
  const topic = `moved${Object.keys(kind).join()}`
  const texts = await echo(topic)
  const job = await add(topic, 'pay', { ...kind, key: 'k', headers: { a: 'b' }, delayMs: 2000 })
  const { id } = job
  const result = outcomeOf(job)
  const deliverAt = Date.now() + 2 * DAY_MS
  await job.reschedule({ delayMs: DAY_MS })
  expect(await job.reschedule({ deliverAt })).toMatchObject({ id, deliverAt })
  await delay(3000)
  expect(await job.status()).toMatchObject({ id, state: 'delayed', deliverAt, key: 'k' })
  expect(await listed(topic, { state: 'delayed' })).toMatchObject([{ id, deliverAt }])
  const content = {
    deliver_at: deliverAt,
    message: 'pay',
    key: 'k',
    headers: { a: 'b' },
    schedule_id: kind.scheduleId,
    dedup_key: kind.dedupKey,
  }
  expect((await sluice.request('GET', `/topics/${topic}/scheduled`))['messages']).toEqual([content])
  expect(await sluice.request('GET', `/topics/${topic}/jobs/${id}/delayed-message`)).toEqual({
    status: 'success',
    ...content,
  })
  expect(await job.promote()).toMatchObject({ id })
  expect([await result, await outcomeOf(sluice.job({ topic, id })), ...texts]).toEqual(['pay', 'pay', 'pay'])
  await expect(job.promote()).rejects.toMatchObject({ code: 'JOB_NOT_DELAYED' })
})

test('a duplicate of a moved job has its id, also after log cleaning', async () => {
  await echo('same')
  const publish = () => add('same', 'a', { dedupKey: 'a' })
  const job = await publish()
  for (const days of [2, 3, 4]) {
    await job.reschedule({ delayMs: days * DAY_MS })
    expect((await publish()).id).toBe(job.id)
  }
  await delay(700_000)
  expect((await publish()).id).toBe(job.id)
})

test('a moved job can still be replaced or deduplicated, and a replaced id never finds the replacement', async () => {
  const texts = await echo('named')
  const old = await add('named', 'old', { scheduleId: 'a' })
  const first = await add('named', 'first', { dedupKey: 'a' })
  for (const job of [old, first]) await job.reschedule({ delayMs: 2 * DAY_MS })
  const replacement = await add('named', 'new', { scheduleId: 'a' })
  const duplicate = await add('named', 'second', { dedupKey: 'a' })
  await expect(old.promote()).rejects.toMatchObject({ code: 'JOB_NOT_DELAYED' })
  for (const job of [replacement, first]) await job.promote()
  expect(await Promise.all([old, replacement, first, duplicate].map(outcomeOf))).toEqual([
    'JOB_UNKNOWN',
    'new',
    'first',
    'first',
  ])
  expect(texts.toSorted()).toEqual(['first', 'new'])
})

test('jobs that were cancelled while delayed are listed and counted until the result retention ends', async () => {
  const topic = 'cancelled'
  await sluice.createTopic(topic)
  await register(topic, { result_retention_ms: 60_000 })
  await register(topic, { group: 'bulk', filter: { key: 'bulk' }, result_retention_ms: 60_000 })
  const jobs = await Promise.all([...KINDS, { key: 'bulk' }].map((kind) => add(topic, 'x', kind)))
  await jobs[2]!.reschedule({ delayMs: 2 * DAY_MS, forAllGroups: true })
  jobs.push(sluice.job(await sluice.publish(topic, 'x')))
  for (const i of [0, 4, 2]) {
    await jobs[i]!.cancel()
    await delay(1000)
  }
  await sluice.cancel(topic, 's')
  await delay(1000)
  await sluice.cancelJobs(topic, { key: 'bulk', forAllGroups: true })
  await cluster.down()
  await cluster.up()
  const oneByOne = async (order: string, after = ''): Promise<number[]> => {
    const page = await sluice.request(
      'GET',
      `/topics/${topic}/jobs?state=cancelled&limit=1&order=${order}${after}`,
    )
    const found = (page['jobs'] as { job_id: string }[]).map(({ job_id }) =>
      jobs.findIndex(({ id }) => id === job_id),
    )
    const next = page['next'] as string | undefined
    return next === undefined ? found : [...found, ...(await oneByOne(order, `&after=${next}`))]
  }
  expect(await oneByOne('partition')).toEqual([4, 3, 1, 2, 0])
  expect(await oneByOne('finished')).toEqual([3, 1, 2, 4, 0])
  expect(await listed(topic, { state: 'cancelled', group: 'bulk' })).toMatchObject([
    { key: 'bulk', state: 'cancelled' },
  ])
  expect(await sluice.countJobs(topic)).toMatchObject({
    delayed: { count: 0 },
    cancelled: { count: 5, accuracy: 'exact' },
  })
  expect(await sluice.countJobs(topic, { group: 'bulk' })).toMatchObject({ cancelled: { count: 1 } })
  expect(await sluice.request('GET', `/topics/${topic}/scheduled`)).toMatchObject({ count: 0, messages: [] })
  expect(await Promise.all(jobs.map(outcomeOf))).toEqual(jobs.map(() => 'JOB_CANCELLED'))
  await delay(125_000)
  expect(await listed(topic, { state: 'cancelled', group: 'bulk' })).toEqual([])
})

test("a source's ticket follows its job through a delay, a move, a replacement and a cancellation", async () => {
  const topic = 'source'
  await echo(topic)
  const ticketOf = (n: number): string => `00000000-0000-4000-8000-00000000000${n}`
  const rows = [undefined, '', 'early', 'late', 'twice', 'twice'].map((id, n) => ({
    message: String(n),
    headers: { [`sluice.ticket.${ticketOf(n)}`]: null },
    delay_ms: id === undefined ? undefined : DAY_MS,
    schedule_id: id === '' ? undefined : id,
  }))
  const jobs = rows.map(({ schedule_id = '' }, n) =>
    sluice.job({ topic, id: `ticket:${ticketOf(n)}:${schedule_id}` }),
  )
  const producer_id = await sluice.createProducer(topic)
  const send = (position: number, messages: readonly object[]) =>
    sluice.request('POST', '/producer/produce', {
      topic,
      producer_id,
      source: { id: 'outbox', position },
      messages,
    })
  await send(1, [...rows, { cancel_schedule_id: 'early' }])
  expect(await listed(topic, { state: 'delayed' })).toMatchObject([1, 3, 5].map((n) => ({ id: jobs[n]!.id })))
  await send(2, [{ cancel_schedule_id: 'late' }])
  expect(await jobs[3]!.status()).toMatchObject({ state: 'cancelled' })
  for (const n of [1, 5]) await jobs[n]!.promote()
  expect(await Promise.all(jobs.map(outcomeOf))).toEqual([
    '0',
    '1',
    'JOB_CANCELLED',
    'JOB_CANCELLED',
    'JOB_UNKNOWN',
    '5',
  ])
  expect(await listed(topic, { state: 'cancelled' })).toHaveLength(2)
})

test.each([0, 1, 2])(
  'moves that race with releases, cancellations and crash %i do what they report',
  async (n) => {
    const topic = `race${n}`
    await sluice.createTopic(topic)
    await register(topic)
    await add(topic, 'creates the schedule log')
    const deliverAt = Date.now() + 1000
    const races = Array.from({ length: 36 }, async (_, i) => {
      const kind = [{}, { scheduleId: `${i}` }, { dedupKey: `${i}` }][i % 3]
      const job = sluice.job(await sluice.publish(topic, `${i}`, { deliverAt, ...kind }))
      await delay(deliverAt - Date.now() - 120 + 5 * i)
      const [move, cancel] = await Promise.all([
        job.reschedule({ delayMs: DAY_MS }).then(({ state }) => state, codeOf),
        i % 4 === 0 ? job.cancel() : undefined,
      ])
      return {
        job,
        expected: cancel === undefined ? move.replace('JOB_NOT_DELAYED', 'waiting') : 'cancelled',
      }
    })
    await delay(950)
    cluster.kill(cluster.processes().filter(({ name }) => name.startsWith('broker'))[n]!)
    const ends = await Promise.all(races)
    const expected = ends.map((end) => end.expected)
    expect(new Set(expected)).toEqual(new Set(['delayed', 'waiting', 'cancelled']))
    expect(await Promise.all(ends.map(async ({ job }) => (await job.status()).state))).toEqual(expected)
    const countOf = (state: string) => expected.filter((one) => one === state).length
    await eventually(async () => {
      expect(await sluice.countJobs(topic)).toMatchObject({
        delayed: { count: countOf('delayed') + 1 },
        waiting: { count: countOf('waiting') },
        cancelled: { count: countOf('cancelled') },
      })
    }, WAIT_MS)
    await delay(10_000)
  },
)

test('a move needs the scope publish, a matching filter and a valid time', async () => {
  const topic = 'guarded'
  const job = await add(topic, 'x')
  await register(topic)
  await register(topic, { group: 'other', filter: { key: 'other' } })
  const before = await job.status()
  const created = await sluice.request('POST', '/access-keys', { scopes: [`consume:${topic}`] })
  const reader = connect({ key: created['key'] as string })
  const attempts = [
    reader.job(before).promote(),
    reader.job(before).reschedule({ delayMs: 0 }),
    sluice.job(before, { group: 'other' }).promote(),
    job.reschedule({ deliverAt: Date.now() + 400 * DAY_MS }),
    sluice.request('POST', `/topics/${topic}/jobs/${job.id}/reschedule`, {}),
  ]
  expect(await Promise.all(attempts.map((attempt) => attempt.catch(codeOf)))).toEqual([
    'FORBIDDEN',
    'FORBIDDEN',
    'JOB_NOT_DELAYED',
    'INVALID_REQUEST',
    'INVALID_REQUEST',
  ])
  await reader.close()
  await expect(job.reschedule({ deliverAt: new Date(NaN) })).rejects.toThrow('must be a Date')
  expect(await job.status()).toEqual(before)
})

test('a key without the scope to publish cancels for its own group, and leaves the messages to later groups', async () => {
  const topic = 'narrow'
  const [one] = [await add(topic, 'one', { delayMs: 10_000 }), await add(topic, 'many', { delayMs: 10_000 })]
  await register(topic)
  const created = await sluice.request('POST', '/access-keys', { scopes: [`consume:${topic}`] })
  const narrow = connect({ key: created['key'] as string })
  const job = narrow.job({ topic, id: one.id })
  expect(await job.cancel()).toMatchObject({ state: 'cancelled' })
  expect(await narrow.cancelJobs(topic, { all: true })).toMatchObject({ cancelled: 1 })
  expect(await job.cancel({ forAllGroups: true }).catch(codeOf)).toBe('FORBIDDEN')
  await narrow.close()
  await register(topic, { group: 'later' })
  await delay(15_000)
  expect(await sluice.countJobs(topic)).toMatchObject({ waiting: { count: 0 }, cancelled: { count: 2 } })
  expect(await sluice.countJobs(topic, { group: 'later' })).toMatchObject({ waiting: { count: 2 } })
})
