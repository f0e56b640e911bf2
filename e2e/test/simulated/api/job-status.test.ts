import { once } from 'node:events'
import { beforeEach, expect, test } from '@jest/globals'
import {
  type Job,
  JobError,
  type JobStatus,
  type Published,
  type SluiceError,
  type StandardSchema,
} from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { cluster, connect, sluice, useCluster } from '../fixture.js'
import { listed } from './queries.js'

const ADMIN_KEY = 'x'.repeat(40)
const WAIT_MS = 30_000

let errors: string[]
const onError = (error: unknown): void => void errors.push((error as SluiceError).code)

useCluster({
  brokers: 1,
  env: { SLUICE_ADMIN_KEY: ADMIN_KEY, BROKER_RETENTION_ACKED_MS_MIN: '0' },
  clientPerTest: true,
})
beforeEach(() => {
  errors = []
})

const add = async (topic: string, value: unknown = '') => sluice.job(await sluice.publish(topic, value))
const addMany = (topic: string, length: number) =>
  Promise.all(Array.from({ length }, (_, n) => add(topic, n)))
/** Returns the result, or else the error's code. */
const outcomeOf = (job: Job) =>
  job.result({ timeoutMs: WAIT_MS }).catch((error: unknown) => (error as SluiceError).code)
const reaches = (job: Job, status: Partial<JobStatus>) =>
  eventually(async () => expect(await job.status()).toMatchObject(status), WAIT_MS)
const register = (topic: string, more = {}) =>
  sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each', ...more })

test('every receipt identifies its job, and result() waits for the first worker', async () => {
  await sluice.createTopic('receipts', { partitions: 3 })
  const receipts = await Promise.all([
    sluice.publish('receipts', 'a'),
    sluice.publish('receipts', 'b', { timestamp: 5 }),
  ])
  for (const timestamp of [1000, undefined, 2000])
    receipts.push(await sluice.publish('receipts', 'c', { dedupKey: 'c', timestamp }))
  for (const timestamp of [undefined, undefined, 2000])
    receipts.push(await sluice.publish('receipts', 'd', { id: 'd', timestamp }))
  const body = {
    topic: 'receipts',
    producer_id: await sluice.createProducer('receipts'),
    messages: ['e', 'f'],
  }
  receipts.push(...((await sluice.request('POST', '/producer/produce', body))['messages'] as Published[]))
  const jobs = receipts.map((receipt) => sluice.job(sluice.job(receipt).id))
  const results = Promise.all(jobs.map(outcomeOf))
  await expect(jobs[0]!.status()).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
  void sluice.work({ receipts: 2, other: 1 }, { results: true }, ({ text, jobId }) => [text, jobId])
  expect(await results).toEqual(jobs.map(({ id }, i) => ['abcccdddef'[i], id]))
  expect(await outcomeOf(sluice.job({ ...receipts[0], timestamp: 1 }))).toBe('JOB_UNKNOWN')
})

test('a result that cannot be stored repeats no work, and does not affect the others in its ack', async () => {
  const valid = [undefined, null, 0, '', '\ud800\0', ...Array<string>(40).fill('é'.repeat(32_767))]
  const invalid = [
    'x'.repeat(65_535),
    Buffer.from('a'),
    new Map(),
    JSON.parse('{"__proto__":1}') as unknown,
    JSON.parse('['.repeat(99) + ']'.repeat(99)) as unknown,
  ]
  const values = [...valid, ...invalid]
  const jobs = await addMany('values', values.length)
  let handled = 0
  void sluice.workBatch('values', { results: true, onError }, (messages) => {
    handled += messages.length
    return messages.map((message) => values[message.json<number>()])
  })
  const codes = invalid.map(() => 'INVALID_RESULT')
  expect(await Promise.all(jobs.map(outcomeOf))).toEqual([...valid, ...codes])
  expect({ handled, errors }).toEqual({ handled: values.length, errors: codes })
})

test('the results of a batch handler that reorders its messages are not stored', async () => {
  await sluice.createTopic('reordered', { partitions: 1 })
  const jobs = await addMany('reordered', 2)
  void sluice.workBatch('reordered', { results: true, onError }, (messages) =>
    messages.reverse().map(({ text }) => text),
  )
  expect(await Promise.all(jobs.map(outcomeOf))).toEqual(['INVALID_RESULT', 'INVALID_RESULT'])
})

test('a typed topic validates results on both sides, and transforms them once', async () => {
  const doubled: StandardSchema<number> = {
    '~standard': {
      version: 1,
      vendor: 'test',
      validate: (n) =>
        typeof n === 'number' && n < 3 ? { value: 2 * n } : { issues: [{ message: 'too large' }] },
    },
  }
  const topic = sluice.topic('typed', doubled, { result: doubled })
  const untyped = await topic.publish(0)
  for await (const message of sluice.subscribe('typed', { group: 'workers', follow: false }))
    message.ack({ result: 'text' })
  expect(await outcomeOf(sluice.job(untyped))).toBe('text')
  expect(await outcomeOf(topic.job(untyped))).toBe('INVALID_RESULT')
  void topic.work({ onError }, ({ value }) => value)
  expect((await topic.job(await topic.publish(1)).result()) satisfies number).toBe(4)
  expect(await outcomeOf(sluice.job(await topic.publish(2)))).toBe('INVALID_RESULT')
  // @ts-expect-error -- a handler must return what the schema accepts
  await topic.work({ signal: AbortSignal.abort() }, () => 'text')
  const stopped = { signal: AbortSignal.abort() }
  // @ts-expect-error -- a handler must return a result
  await topic.work(stopped, async (message) => {
    await message.extend()
  })
  await topic.work(stopped, (message) => (message.value > 0 ? 1 : message.release({ delayMs: 5 })))
})

test('a batch can store results that resemble settled promises', async () => {
  const order = { status: 'fulfilled', value: 100, id: 7 }
  const declined = { status: 'rejected', reason: 'credit' }
  void sluice.workBatch('resembling', { results: true }, ([message]) =>
    message!.text === 'order' ? [order] : Promise.allSettled([Promise.resolve(declined)]),
  )
  expect(await outcomeOf(await add('resembling', 'order'))).toEqual(order)
  expect(await outcomeOf(await add('resembling', 'declined'))).toEqual(declined)
})

test('result() fails if the group is deleted during the wait', async () => {
  const job = await add('deleted')
  const { consumer_id } = await register('deleted')
  const send = (route: string, body = {}) =>
    sluice.request('POST', `/consumer/${route}`, { topic: 'deleted', consumer_id, ...body })
  const { messages } = await send('consume', { max_messages: 1, wait_ms: WAIT_MS })
  const [{ ack_id }] = messages as [{ ack_id: string }]
  await send('extend', { ack_ids: [ack_id], progress: { [ack_id]: 1 } })
  // The timeout ends before the client's long poll does.
  const result = job.result({ timeoutMs: 19_000, onProgress: () => void send('deregister', { force: true }) })
  await expect(result).rejects.toMatchObject({ code: 'GROUP_NOT_FOUND' })
})

test('a handler that returns because of a cancellation does not complete its job', async () => {
  const [active, waiting] = [await add('cancels'), await add('cancels')]
  await register('cancels')
  expect(await waiting.cancel()).toMatchObject({ state: 'cancelled' })
  const cancelled = Promise.withResolvers<undefined>()
  const reasons: unknown[] = []
  void sluice.work('cancels', { results: true, workerName: 'w1', onError }, async (message) => {
    message.progress('x'.repeat(1024))
    message.progress({ percent: 50 })
    await cancelled.promise
    message.progress({ percent: 60 })
    await once(message.signal, 'abort')
    reasons.push(message.signal.reason)
    return 'partial'
  })
  const progress = Promise.withResolvers<unknown>()
  const result = active
    .result({ onProgress: (value) => progress.resolve(value) })
    .catch((error: unknown) => error)
  expect(await progress.promise).toEqual({ percent: 50 })
  expect(await active.cancel()).toMatchObject({ state: 'cancelling', worker: 'w1', attempts: 1 })
  cancelled.resolve(undefined)
  expect(await result).toBeInstanceOf(JobError)
  expect(await result).toMatchObject({ code: 'JOB_CANCELLED', job: { state: 'cancelled', attempts: 1 } })
  expect(await active.status()).toHaveProperty('startedAt')
  expect({ reasons, errors }).toMatchObject({
    reasons: [{ code: 'JOB_CANCELLED' }],
    errors: ['INVALID_PROGRESS'],
  })
})

test('retry() ends a backoff, needs the scopes of a redrive for a failed job, and removes its dead letter', async () => {
  await sluice.createTopic('retries', { partitions: 2 })
  const receipts = await Promise.all(
    [1, 1, 2].map((partition) => sluice.publish('retries', '', { partition })),
  )
  const jobs = receipts.map((receipt) => sluice.job(receipt))
  const reader = connect({
    key: (await sluice.request('POST', '/access-keys', { scopes: ['consume:retries'] }))['key'] as string,
  })
  let runs = 0
  void sluice.work('retries', { results: true, maxDeliveries: 2, retryDelayMs: 600_000, onError }, () => {
    if (++runs <= 6) throw new Error('broken')
    return runs
  })
  for (const job of jobs) {
    await reaches(job, { state: 'retrying', error: 'broken' })
    expect(await reader.job(job.id).retry()).toMatchObject({ retried: true })
    expect(await outcomeOf(job)).toBe('JOB_FAILED')
  }
  const { next } = await sluice.request('GET', '/topics/retries/jobs?state=failed&limit=1')
  expect(
    await sluice.request('GET', `/topics/retries/jobs?state=failed&after=${String(next)}`),
  ).toMatchObject({ jobs: jobs.slice(1).map(({ id }) => ({ job_id: id })) })
  const job = jobs[1]!
  await expect(reader.job(job.id).retry()).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(await job.status()).toMatchObject({
    error: 'broken',
    stack: expect.stringContaining('Error: broken'),
  })
  expect(await reader.job(job.id).status()).not.toHaveProperty('stack')
  await reader.close()
  const retries = await Promise.all([job.retry(), job.retry()])
  expect(retries.filter(({ retried }) => retried)).toHaveLength(1)
  expect(await outcomeOf(job)).toBe(7)
  expect(await job.retry()).toMatchObject({ retried: false, state: 'completed' })
  await sluice.request('POST', '/topics/retries.dead/discard', { partition: 2, offset: 0 })
  expect(await jobs[2]!.retry()).toMatchObject({ retried: false, state: 'unknown' })
  expect(await sluice.request('POST', '/topics/retries.dead/redrive', {})).toMatchObject({
    moved: 1,
    left: 0,
  })
})

test('the scope consume suffices to discard completed jobs, but not failed ones', async () => {
  const { key } = await sluice.request('POST', '/access-keys', { scopes: ['consume:trimmed'] })
  const worker = sluice.work('trimmed', { results: true }, () => 1)
  const job = sluice.job(await sluice.publish('trimmed', 'a'))
  await sluice.job(await sluice.publish('trimmed', 'b')).result()
  await job.result()
  await worker.close()
  const consumer = connect({ key: key as string })
  const queue = consumer.queue('trimmed')

  await expect(queue.discardJobs({ all: true, states: ['completed', 'failed'] })).rejects.toMatchObject({
    code: 'FORBIDDEN',
  })
  expect(await consumer.job(job.id).discard({ states: ['completed'] })).toMatchObject({ discarded: true })
  expect(await queue.discardJobs({ all: true, states: ['completed'] })).toMatchObject({ discarded: 1 })
  await consumer.close()
})

test('result() waits for a dedup key to appear and become due, and cancelling a delayed job for every group needs publish', async () => {
  const dedupKey = 'a/b?c:é'
  const result = outcomeOf(sluice.job({ topic: 'keyed', dedupKey }))
  const later = await sluice.publish('keyed', '', { key: 'acme', dedupKey: 'later', delayMs: 600_000 })
  await register('keyed')
  void sluice.work('keyed', { results: true }, ({ text }) => text)
  expect(await sluice.job({ topic: 'keyed', dedupKey }).status()).toMatchObject({ state: 'unknown' })
  await sluice.publish('keyed', 'due', { dedupKey, delayMs: 300 })
  expect(await result).toBe('due')
  const reader = connect({
    key: (await sluice.request('POST', '/access-keys', { scopes: ['consume:keyed'] }))['key'] as string,
  })
  await expect(reader.job(later).cancel({ forAllGroups: true })).rejects.toMatchObject({ code: 'FORBIDDEN' })
  expect(await reader.job(later).status()).toMatchObject({
    state: 'delayed',
    key: 'acme',
    deliverAt: later.deliverAt,
  })
  await reader.close()
  await sluice.job(later).cancel()
  expect(await outcomeOf(sluice.job(later))).toBe('JOB_CANCELLED')
})

test('a seek keeps the results of the messages that retention has deleted around a failure', async () => {
  await sluice.createTopic('gaps', { partitions: 1, retentionAckedMs: 1000 })
  const jobs: Job[] = []
  for (const text of ['ok', 'bad', 'ok', 'ok'])
    jobs.push(sluice.job(await sluice.publish('gaps', text, { key: 'k' })))
  let isFixed = false
  void sluice.work('gaps', { results: true, maxDeliveries: 1, onError }, ({ text }) => {
    if (text === 'bad' && !isFixed) throw new Error('broken')
    return text
  })
  expect(await Promise.all(jobs.map(outcomeOf))).toEqual(['ok', 'JOB_FAILED', 'ok', 'ok'])
  await eventually(async () => expect((await jobs[3]!.status()).key).toBeUndefined(), 4 * WAIT_MS)
  isFixed = true
  const { consumer_id } = await register('gaps')
  await sluice.request('POST', '/consumer/seek', {
    consumer_id,
    topic_name: 'gaps',
    partition: 'gaps.1',
    offset: 1,
  })
  expect(await Promise.all(jobs.map(outcomeOf))).toEqual(['ok', 'bad', 'ok', 'ok'])
})

test('over HTTP, bad input changes nothing, and an oversized result completes its job', async () => {
  const job = await add('plain')
  const path = `/topics/plain/jobs/${job.id}`
  const finished = sluice.request('GET', `${path}?wait_ms=${WAIT_MS}`)
  await register('plain', { group: 'auto', ack: 'auto' })
  const identity = { topic: 'plain', consumer_id: (await register('plain'))['consumer_id'] }
  const ackId = (await sluice.request('POST', '/consumer/consume', identity))['ack_id'] as string
  const held = { ...identity, ack_ids: [ackId] }
  for (const [url, body, code, field] of [
    ['/topics/plain/jobs/other.1:0:0/cancel', {}, 'INVALID_REQUEST', 'job_id'],
    [`${path}/cancel?group=misspelt`, {}, 'GROUP_NOT_FOUND', 'group'],
    [`${path}/cancel`, { group: 'auto' }, 'GROUP_MISMATCH', 'group'],
    ['/consumer/ack', { ...held, results: { other: 1 } }, 'INVALID_REQUEST', 'results'],
    ['/consumer/extend', { ...held, progress: { [ackId]: 'x'.repeat(1024) } }, 'INVALID_REQUEST', 'progress'],
  ] as const)
    await expect(sluice.request('POST', url, body)).rejects.toMatchObject({ code, response: { field } })
  expect(await job.status()).toMatchObject({ state: 'active' })
  const reason = 'its JSON has 70002 bytes, but the limit is 65536'
  expect(
    await sluice.request('POST', '/consumer/ack', { ...held, results: { [ackId]: 'x'.repeat(70_000) } }),
  ).toMatchObject({ result_errors: { [ackId]: reason } })
  expect(await finished).toMatchObject({ job: { state: 'completed', result_error: reason } })
})

test('a wait ends at its timeout, its signal, a group that stays missing, or close()', async () => {
  const job = await add('idle')
  await register('idle')
  const closed = outcomeOf(job)
  await expect(job.result({ timeoutMs: 50 })).rejects.toMatchObject({ code: 'JOB_TIMEOUT' })
  await expect(job.result({ signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
    name: 'TimeoutError',
  })
  const hasty = connect({ timeoutMs: 100 })
  await expect(hasty.job(job.id, { group: 'misspelt' }).result()).rejects.toMatchObject({
    code: 'GROUP_NOT_FOUND',
  })
  await Promise.all([hasty.close(), sluice.close()])
  expect(await closed).toBe('CLOSED')
})

test('the id of a delayed job lasts as long as its result, without its message and through a restart', async () => {
  const topic = 'tickets'
  await sluice.createTopic(topic, { dedupWindowMs: 1000, retentionAckedMs: 30_000 })
  await register(topic)
  const stop = new AbortController()
  const working = sluice.work(topic, { results: true, signal: stop.signal }, ({ text }) => text)
  const publish = async (value: string, delayMs = 10) =>
    (await sluice.publishAll(topic, [{ value, delayMs, dedupKey: 'k' }], { jobIds: true }))[0]!
  const statusOf = (id: string) => sluice.job({ topic, id }).status()
  const cancelled = await publish('never', 60_000)
  await sluice.job({ topic, id: cancelled }).cancel()
  const first = await publish('first')
  await sluice.job({ topic, id: first }).result()
  // Virtual time, in which the tickets leave memory.
  await delay(250_000)
  expect(await sluice.job({ topic, id: await publish('second') }).result()).toBe('second')
  stop.abort()
  await working
  await cluster.down()
  await cluster.up()
  expect(await cluster.countMessages(1, [topic])).toBe(1)
  expect([await statusOf(first), await statusOf(cancelled)]).toMatchObject([
    { result: 'first' },
    { state: 'cancelled' },
  ])
})

test('a missing group is explained with the names of the others, but only to a key that may list them', async () => {
  const receipt = await sluice.publish('named', '')
  for (let n = 10; n < 22; n++) await register('named', { group: `g${n}` })
  await expect(sluice.job(receipt).status()).rejects.toThrow(/Its groups are: g10, .*, g19 and 2 more\.$/)
  const { key } = await sluice.request('POST', '/access-keys', { scopes: ['consume:named'] })
  const limited = connect({ key: String(key) })
  await expect(limited.job(receipt).status()).rejects.toThrow(/first worker$/)
  await limited.close()
})

test.each(['any', 'key', 'partition', 'time', 'fair'] as const)(
  'in %s order, a cancelled job is held until its handler stops, and a prefetched one does not start',
  async (order) => {
    const topic = `held-${order}`
    await sluice.createTopic(topic, { partitions: 1 })
    const jobs: Job[] = []
    for (const key of ['a', 'b', 'a'])
      jobs.push(sluice.job(await sluice.publish(topic, jobs.length, { key })))
    const [running, prefetched, next] = jobs as [Job, Job, Job]
    const stop = Promise.withResolvers<undefined>()
    const handled: string[] = []
    const consume = async (): Promise<void> => {
      const options = { group: 'workers', order, leaseMs: 4000, aheadMax: 10 }
      for await (const message of sluice.subscribe(topic, options)) {
        handled.push(message.text)
        if (handled.length > 1) continue
        await once(message.signal, 'abort')
        await stop.promise
      }
    }
    void consume()
    await eventually(() => expect(handled).toEqual(['0']), WAIT_MS)
    await running.cancel()
    // Virtual time, for three leases.
    await delay(12_300)
    expect(await running.status()).toMatchObject({ state: 'cancelling' })
    await prefetched.cancel()
    stop.resolve(undefined)
    expect(await Promise.all([running, prefetched, next].map(outcomeOf))).toEqual([
      'JOB_CANCELLED',
      'JOB_CANCELLED',
      undefined,
    ])
    expect(handled).toEqual(['0', '2'])
  },
)

test('a prefetched job that starts just after its cancellation is cancelling while it runs, also through a seek', async () => {
  await sluice.createTopic('late-cancel', { partitions: 1 })
  const [, second] = (await addMany('late-cancel', 2)) as [Job, Job]
  const { consumer_id } = await register('late-cancel')
  const states: string[] = []
  for await (const message of sluice.subscribe('late-cancel', { group: 'workers', aheadMax: 10 })) {
    if (message.jobId === second.id)
      await sluice.request('POST', '/consumer/seek', {
        topic: 'late-cancel',
        consumer_id,
        offset: 1,
        partition: 1,
      })
    states.push((await (message.jobId === second.id ? second.status() : second.cancel())).state)
    if (states.length === 2) break
  }
  expect(states).toEqual(['cancelling', 'cancelling'])
})

test('a job that is cancelled after a seek is cancelling until its handler has stopped', async () => {
  await sluice.createTopic('seek-cancel', { partitions: 1 })
  const job = await add('seek-cancel')
  const { consumer_id } = await register('seek-cancel', { lease_ms: 1000 })
  for await (const message of sluice.subscribe('seek-cancel', { group: 'workers' })) {
    const aborted = once(message.signal, 'abort')
    await sluice.request('POST', '/consumer/pause', { topic: 'seek-cancel', consumer_id })
    await sluice.request('POST', '/consumer/seek', { topic: 'seek-cancel', consumer_id, to: 'earliest' })
    await job.cancel()
    await aborted
    // In this virtual time, the lease would have expired without extensions.
    await delay(3000)
    expect([message.signal.reason, await job.status()]).toMatchObject([
      { code: 'JOB_CANCELLED' },
      { state: 'cancelling' },
    ])
    break
  }
  expect(await outcomeOf(job)).toBe('JOB_CANCELLED')
})

test('an HTTP worker can tell a cancellation from a lost lease, and its death ends the job', async () => {
  await sluice.createTopic('http-cancel', { partitions: 1 })
  const job = sluice.job(await sluice.publish('http-cancel', 'first', { key: 'k' }))
  await sluice.publish('http-cancel', 'second', { key: 'k' })
  const { consumer_id } = await register('http-cancel', { order: 'key', lease_ms: 1000 })
  const identity = { topic: 'http-cancel', consumer_id }
  const consume = () =>
    sluice.request('POST', '/consumer/consume', { ...identity, max_messages: 2, wait_ms: 500 })
  const ack_ids = ((await consume())['messages'] as { ack_id: string }[]).map(({ ack_id }) => ack_id)
  const extend = () =>
    sluice
      .request('POST', '/consumer/extend', { ...identity, ack_ids })
      .catch((error: unknown) => (error as SluiceError).response)
  await job.cancel()
  for (let round = 0; round < 5; round++) {
    expect(await extend()).toMatchObject({ code: 'LEASE_EXPIRED', ack_ids, cancelled: ack_ids })
    expect(await consume()).toMatchObject({ messages: [] })
  }
  expect(await outcomeOf(job)).toBe('JOB_CANCELLED')
  expect(await extend()).not.toHaveProperty('cancelled')
  expect(await consume()).toMatchObject({ messages: [{ message: 'second' }] })
})

test('results and progress keep their digits', async () => {
  const job = await add('digits')
  const { consumer_id } = await register('digits')
  const ackId = (await sluice.request('POST', '/consumer/consume', { topic: 'digits', consumer_id }))[
    'ack_id'
  ] as string
  const send = async (path: string, body?: string): Promise<string> => {
    const headers = { authorization: `Bearer ${ADMIN_KEY}`, 'content-type': 'application/json' }
    const init = body === undefined ? { headers } : { headers, method: 'POST', body }
    return (await fetch(`http://127.0.0.1:${cluster.port}${path}`, init)).text()
  }
  const bodyWith = (field: string): string =>
    `{"topic":"digits","consumer_id":${Number(consumer_id)},"ack_ids":["${ackId}"],"${field}":{"${ackId}": [9007199254740993, 10.50, 1e999, "\\u00e9"]}}`
  const exact = '[9007199254740993,10.50,1e999,"é"]'
  await send('/consumer/extend', bodyWith('progress'))
  expect(await send('/topics/digits/jobs?state=active')).toContain(`"progress":${exact}`)
  await send('/consumer/ack', bodyWith('results'))
  expect(await send(`/topics/digits/jobs/${job.id}?wait_ms=100`)).toContain(`"result":${exact}`)
  expect(await job.resultText()).toBe(exact)
  const parsed = [9007199254740993n, 10.5, Infinity, 'é']
  expect(await job.result()).toEqual(parsed)
  expect(await job.status()).toMatchObject({ progress: parsed, progressText: exact, resultText: exact })
})

test.each([true, false])(
  'the last progress arrives, however the attempt ends (results: %s)',
  async (results) => {
    const topic = `last-progress-${results}`
    const jobs = await addMany(topic, 2)
    void sluice.work(topic, { results, maxDeliveries: 1, onError }, async (message) => {
      message.progress(50)
      await delay(100)
      message.progress(100)
      if (message.text === '1') throw new Error('upload failed', { cause: new Error('disk full') })
    })
    expect(await Promise.all(jobs.map(outcomeOf))).toEqual([undefined, 'JOB_FAILED'])
    for (const job of jobs) expect(await job.status()).toMatchObject({ progress: 100 })
    const { value: letter } = await sluice.subscribe(`${topic}.dead`).next()
    expect(letter?.headers['dead-letter-stack']).toContain('Caused by: Error: disk full')
  },
)

test('the jobs of all partitions are listed by publish time, with their times and the start of their messages', async () => {
  await sluice.createTopic('merged', { partitions: 3 })
  await register('merged')
  const timestamps = Array.from({ length: 250 }, (_, i) => 1000 + i)
  await sluice.publishAll(
    'merged',
    timestamps.map((timestamp) => ({ value: 'é'.repeat(200), key: `k${timestamp % 7}`, timestamp })),
  )
  const waiting = await listed('merged', { state: 'waiting', order: 'oldest' })
  expect(waiting.map(({ publishedAt }) => publishedAt)).toEqual(timestamps)
  expect(waiting[0]!.messagePreview).toBe('é'.repeat(128))
  void sluice.work('merged', { results: true, concurrency: 50 }, () => 1)
  await eventually(
    async () =>
      expect((await sluice.countJobs('merged')).completed).toEqual({ count: 250, accuracy: 'exact' }),
    WAIT_MS,
  )
  const completed = await listed('merged', { state: 'completed', order: 'newest' })
  expect(completed.map(({ publishedAt }) => publishedAt)).toEqual(timestamps.toReversed())
  expect(completed[0]!.finishedAt).toBeGreaterThanOrEqual(completed[0]!.startedAt!)
  expect(await listed('merged', { state: 'completed', key: 'k0' })).toHaveLength(36)
  for (const query of ['state=delayed&order=newest', 'state=failed&order=newest&after=1-0'])
    await expect(sluice.request('GET', `/topics/merged/jobs?${query}`)).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
    })
})

test('cancelling a key reaches its delayed jobs with and without an id, given the scope, and nothing else', async () => {
  await sluice.createTopic('tenants', { partitions: 2 })
  await register('tenants')
  const delayMs = 3_600_000
  await sluice.schedule('tenants', 'yearly', { cron: '0 0 29 2 *', key: 'a' }, 'tick')
  for (const key of ['a', 'b']) {
    for (const name of [{}, { id: key }, { dedupKey: key }])
      await sluice.publish('tenants', 'later', { key, delayMs, ...name })
    await sluice.publish('tenants', 'now', { key })
  }
  await sluice.publishAll(
    'tenants',
    Array.from({ length: 1100 }, () => ({ value: '', key: 'a', delayMs })),
  )
  const { key: accessKey } = await sluice.request('POST', '/access-keys', { scopes: ['consume:tenants'] })
  const consumer = connect({ key: accessKey as string })
  await expect(consumer.cancelJobs('tenants', { key: 'a', forAllGroups: true })).rejects.toMatchObject({
    code: 'FORBIDDEN',
  })
  expect(await sluice.countJobs('tenants')).toMatchObject({ delayed: { count: 1106 }, waiting: { count: 2 } })
  expect(await consumer.cancelJobs('tenants', { key: 'a', delayed: false })).toEqual({
    cancelled: 1,
    cancelling: 0,
  })
  await consumer.close()
  expect(await sluice.cancelJobs('tenants', { key: 'a' })).toEqual({ cancelled: 1103, cancelling: 0 })
  expect(await sluice.job({ topic: 'tenants', dedupKey: 'a' }).status()).toMatchObject({ state: 'cancelled' })
  const others = await listed('tenants', { state: 'delayed' })
  expect(others.map(({ key }) => key)).toEqual(['b', 'b', 'b'])
  expect(await sluice.job(others[0]!).status()).toMatchObject({ state: 'delayed', key: 'b' })
  for (const job of others) expect(await sluice.job(job).cancel()).toMatchObject({ state: 'cancelled' })
  expect(await sluice.request('GET', '/topics/tenants/scheduled')).toMatchObject({
    count: 1,
    messages: [{ schedule_id: 'yearly' }],
  })
})

test('an unknown option is rejected where ignoring it would select other jobs', async () => {
  const job = sluice.job(await sluice.publish('options', '', { key: 'acme' }))
  await register('options')
  const options = { key: 'acme', state: 'delayed' }
  await expect(sluice.cancelJobs('options', options)).rejects.toThrow('cancelJobs() has no option "state"')
  await expect(sluice.retryJobs('options', options)).rejects.toThrow('retryJobs() has no option "state"')
  await expect(sluice.countJobs('options', { ...options, group: 'workers' })).rejects.toThrow('with jobs()')
  expect(await job.status()).toMatchObject({ state: 'waiting' })
})

test('the listed id of a delayed job without a dedup key leads to its result', async () => {
  await sluice.publish('keyless', 'a', { delayMs: 5000 })
  await register('keyless')
  const jobs: Job[] = []
  for await (const status of sluice.jobs('keyless', { state: 'delayed' })) jobs.push(sluice.job(status))
  void sluice.work('keyless', { results: true }, ({ text }) => text)
  expect(await Promise.all(jobs.map(outcomeOf))).toEqual(['a'])
})

test('retrying a key runs each of its failed jobs once, and leaves those of other keys', async () => {
  await sluice.createTopic('outage', { partitions: 2 })
  const runs: string[] = []
  let isDown = true
  void sluice.work('outage', { maxDeliveries: 1, concurrency: 50, onError }, ({ text }) => {
    if (isDown) throw new Error('down')
    runs.push(text)
  })
  const messages = Array.from({ length: 300 }, (_, i) => ({ value: String(i), key: i % 2 === 0 ? 'a' : 'b' }))
  await sluice.publishAll('outage', messages)
  const reachesCounts = (failed: number, completed: number) =>
    eventually(
      async () =>
        expect(await sluice.countJobs('outage')).toMatchObject({
          failed: { count: failed },
          completed: { count: completed },
        }),
      WAIT_MS,
    )
  await reachesCounts(300, 0)
  isDown = false
  expect(await sluice.retryJobs('outage', { key: 'a' })).toEqual({ retried: 150, skipped: 0 })
  await reachesCounts(150, 150)
  expect(await sluice.retryJobs('outage', { key: 'a' })).toEqual({ retried: 0, skipped: 0 })
  expect(runs.sort()).toEqual(messages.flatMap(({ key, value }) => (key === 'a' ? value : [])).sort())
})
