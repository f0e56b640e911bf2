import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals'
import { type Message, Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { startTestBroker, type TestBroker } from '../src/test-broker/index.js'

const HOUR_MS = 3_600_000
const WAIT_MS = 60_000

let broker: TestBroker
let sluice: Sluice

beforeAll(async () => void (broker = await startTestBroker()))
afterAll(() => broker.stop())
beforeEach(() => void (sluice = new Sluice(broker.url)))
afterEach(() => sluice.close())

async function read(topic: string, count: number): Promise<(Message & { receivedAt: number })[]> {
  const messages = []
  for await (const message of sluice.subscribe(topic))
    if (messages.push(Object.assign(message, { receivedAt: Date.now() })) === count) break
  return messages
}
const waiting = (topic: string, query = '') => sluice.request('GET', `/topics/${topic}/scheduled${query}`)
const numbers = (count: number) => Array.from({ length: count }, (_, n) => n)

describe('a delayed message', () => {
  test.each(['auto', 'http'] as const)(
    'arrives whole, in the partition of its key, and not early (transport %s)',
    async (transport) => {
      const topic = `whole-${transport}`
      await sluice.close()
      sluice = new Sluice(broker.url, { transport })
      await sluice.createTopic(topic, { partitions: 5 })
      const options = { key: 'customer-7', headers: { trace: 'é\0' } }
      const bytes = Uint8Array.of(0, 255)
      const first = await sluice.publish(topic, 'first', options)
      const [delayed, at] = await Promise.all([
        sluice.publish(topic, bytes, { ...options, delayMs: 600, scheduleId: 'x' }),
        sluice.publish(topic, 'now', options),
      ])
      expect([delayed, at.offset]).toEqual([
        {
          deliverAt: expect.any(Number),
          topic,
          id: expect.stringMatching(/^ticket:.+:x$/),
          scheduleId: 'x',
          durability: 'quorum',
        },
        1,
      ])
      const message = (await read(topic, 3))[2]!
      expect(message).toMatchObject({ ...options, partition: first.partition, offset: 2 })
      expect([...message.bytes]).toEqual([...bytes])
      expect(Math.min(message.receivedAt, message.timestamp)).toBeGreaterThanOrEqual(delayed.deliverAt)
    },
  )

  test('with a time in the past is delivered now, and a retry with its id stores nothing', async () => {
    await sluice.publish('past', 'a', { deliverAt: new Date(5), id: 'a' })
    expect(await sluice.publish('past', 'a', { deliverAt: new Date(5), id: 'a' })).toMatchObject({
      duplicate: true,
    })
    await sluice.publish('past', 'b', { delayMs: -1000.5 })
    expect((await read('past', 2)).map(({ text }) => text)).toEqual(['a', 'b'])
  })

  test('is replaced and cancelled by its id, whatever characters that has', async () => {
    const scheduleId = 'ada@example.com/é ?#%2F'
    await sluice.publish('ids', 'old', { delayMs: HOUR_MS, scheduleId })
    await sluice.publish('ids', 'new', { delayMs: 2 * HOUR_MS, scheduleId })
    expect(await waiting('ids', `?schedule_id=${encodeURIComponent(scheduleId)}`)).toMatchObject({
      count: 1,
      messages: [{ message: 'new', schedule_id: scheduleId }],
    })
    expect([
      await sluice.unschedule('ids', scheduleId),
      await sluice.cancel('ids', scheduleId),
      await sluice.cancel('ids', scheduleId),
    ]).toEqual([false, true, false])
    void sluice.publish('ids', 'queued', { delayMs: HOUR_MS, scheduleId })
    expect([await sluice.cancel('ids', scheduleId), await sluice.cancel('no-such-topic', 'x')]).toEqual([
      true,
      false,
    ])
    await expect(sluice.cancel('ids', '..')).rejects.toMatchObject({ code: 'INVALID_MESSAGE' })
  })

  test('whose cancellation races with its release is delivered exactly if the cancellation came too late', async () => {
    const deliverAt = Date.now() + 1000
    await Promise.all(
      numbers(150).map((n) =>
        sluice.publish('race', String(n), { deliverAt: deliverAt + (n % 50) * 10, scheduleId: `id-${n}` }),
      ),
    )
    const results = await Promise.all(
      numbers(150).map((n) =>
        delay(Math.max(deliverAt - Date.now() + n * 3, 0)).then(() => sluice.cancel('race', `id-${n}`)),
      ),
    )
    await sluice.publish('race', 'end', { deliverAt: deliverAt + 1000 })
    const late = numbers(150).filter((n) => !results[n])
    const texts = (await read('race', late.length + 1)).map(({ text }) => text)
    expect([texts.pop(), texts.map(Number).sort((a, b) => a - b)]).toEqual(['end', late])
  })

  test('is listed in pages and by SQL, is hidden from the topic list, and is deleted with its topic', async () => {
    await sluice.publishAll(
      'listed',
      numbers(5).map((n) => ({ value: `m${n}`, delayMs: (9 - n) * HOUR_MS })),
    )
    const first = await waiting('listed', '?limit=3')
    expect(first).toMatchObject({
      count: 5,
      messages: [{ message: 'm4' }, { message: 'm3' }, { message: 'm2' }],
    })
    const second = await waiting('listed', `?limit=3&after=${String(first['next'])}`)
    expect([second['messages'], second['next']]).toMatchObject([
      [{ message: 'm1' }, { message: 'm0' }],
      undefined,
    ])
    const { rows } = await sluice.request('POST', '/broker/1/sql', {
      query: "SELECT value FROM scheduled WHERE topic = 'listed' ORDER BY deliver_at LIMIT 1",
    })
    expect(rows).toEqual([['m4']])
    expect(String((await sluice.request('GET', '/topics'))['topics'])).not.toContain(':')
    await sluice.request('DELETE', '/topics/listed')
    await sluice.createTopic('listed')
    expect(await waiting('listed')).toMatchObject({ count: 0 })
  })

  test.each([
    [{ delay_ms: 367 * 24 * HOUR_MS }, 'delay_ms must be at most 366 days'],
    [{ deliver_at: '2999-01-01T00:00Z' }, 'deliver_at must be at most 366 days'],
    [{ deliver_at: 1_800_000_000 }, 'If it is in seconds, multiply it by 1000'],
    [{ deliver_at: 'tomorrow' }, 'deliver_at must be milliseconds since the epoch or'],
    [{ delay_ms: 1, deliver_at: 0 }, 'cannot be combined with delay_ms'],
    [{ schedule_id: 'x' }, 'schedule_id needs delay_ms or deliver_at'],
    [{ delay_ms: 1, schedule_id: 'a\nb' }, 'without control characters'],
    [{ delay_ms: 1, dedup_key: 'x', schedule_id: 'x' }, 'cannot be combined with schedule_id'],
    [{ delay_ms: 1, partition: 2 }, 'can go only to the 1 partition that'],
  ])('with %j fails its whole request', async (fields, text) => {
    const body = {
      producer_id: await sluice.createProducer('bad'),
      topic_name: 'bad',
      messages: ['a', { message: 'b', ...fields }],
    }
    await expect(sluice.request('POST', '/producer/produce', body)).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
      outcome: 'no',
      message: expect.stringContaining(text),
    })
    expect(await sluice.request('GET', '/topics/bad/messages')).toMatchObject({ messages: [] })
    expect(await waiting('bad')).toMatchObject({ count: 0 })
  })

  test.each([
    { delayMs: Number.NaN },
    { delayMs: '5s' },
    { deliverAt: 1_800_000_000 },
    { deliverAt: new Date('x') },
    { scheduleId: 'x' },
  ])('is rejected by the library with %j', async (options) => {
    await expect(sluice.publish('bad', '', options as object)).rejects.toMatchObject({
      code: 'INVALID_MESSAGE',
    })
  })
})

describe('a schedule', () => {
  test('that several instances set has each tick once, until it is deleted', async () => {
    const set = () =>
      sluice.schedule(
        'ticks',
        'second',
        { cron: '* * * * * *', missed: 'all', key: 'k', headers: { a: 'b' } },
        { n: 1 },
      )
    expect((await Promise.all([set(), set(), set()])).map(({ changed }) => changed).sort()).toEqual([
      false,
      false,
      true,
    ])
    const ticks = await read('ticks', 3)
    const planned = ticks.map(({ headers }) => Date.parse(headers['scheduled-at']!))
    expect(planned.map((ms) => ms - planned[0]!)).toEqual([0, 1000, 2000])
    expect(ticks[0]).toMatchObject({ key: 'k', text: '{"n":1}', headers: { a: 'b' } })
    expect(await sluice.request('GET', '/topics/ticks/schedules')).toMatchObject({
      schedules: [{ schedule_id: 'second', cron: '* * * * * *', time_zone: 'UTC' }],
    })
    expect([await sluice.cancel('ticks', 'second'), await sluice.unschedule('ticks', 'second')]).toEqual([
      false,
      true,
    ])
    expect(await waiting('ticks')).toMatchObject({ count: 0 })
  })

  test('with another cron expression or time zone gets a new next tick', async () => {
    const utc = await sluice.schedule('changed', 'x', { cron: '0 0 1 1 *' })
    const tokyo = await sluice.schedule('changed', 'x', { cron: '0 0 1 1 *', timeZone: 'Asia/Tokyo' })
    expect([utc, tokyo].map(({ deliverAt }) => new Date(deliverAt).getUTCHours())).toEqual([0, 15])
  })

  test.each([{ cron: 'every day' }, { cron: '@daily', timeZone: 'Mars/Olympus' }])(
    'with %j does not even create its topic',
    async (options) => {
      await expect(sluice.schedule('never', 'x', options)).rejects.toMatchObject({
        code: 'INVALID_REQUEST',
        outcome: 'no',
      })
      await expect(waiting('never')).rejects.toMatchObject({ code: 'TOPIC_NOT_FOUND' })
    },
  )
})

describe('a worker for several topics', () => {
  async function order(name: string, strict: boolean): Promise<string> {
    for (const kind of ['u', 'm'])
      await sluice.publishAll(
        `${name}.${kind}`,
        numbers(30).map(() => ({ value: kind })),
      )
    let handled = ''
    void sluice.work({ [`${name}.m`]: 1, [`${name}.u`]: 3 }, { strict }, ({ text }) => void (handled += text))
    await eventually(() => expect(handled).toHaveLength(60), WAIT_MS)
    return handled
  }

  test('shares its handler by weight', async () => {
    const urgentCount = (await order('weighted', false)).slice(0, 32).replaceAll('m', '').length
    expect(Math.abs(urgentCount - 24)).toBeLessThanOrEqual(3)
  })

  test('with strict priority handles the urgent topic first', async () => {
    expect(await order('strict', true)).toBe('u'.repeat(30) + 'm'.repeat(30))
  })

  test('never exceeds its concurrency, and releases the messages of every topic when it stops', async () => {
    const topics = { 'pool.a': 1, 'pool.b': 1, 'pool.idle': 9 }
    for (const topic of ['pool.a', 'pool.b'])
      await sluice.publishAll(
        topic,
        numbers(20).map((n) => ({ value: `${topic}${n}` })),
      )
    const stop = new AbortController()
    const handled: string[] = []
    const counts = { running: 0, peak: 0 }
    const handler = async ({ text, deliveryCount }: Message) => {
      counts.peak = Math.max(counts.peak, ++counts.running)
      await delay(10)
      counts.running--
      if (handled.push(`${text} ${deliveryCount}`) === 10) stop.abort()
    }
    await sluice.work(topics, { concurrency: 3, signal: stop.signal }, handler)
    void sluice.work(topics, { concurrency: 3 }, handler)
    await eventually(() => expect(new Set(handled).size).toBe(40), WAIT_MS)
    expect([counts.peak, handled.filter((one) => !one.endsWith(' 1'))]).toEqual([3, []])
  })

  test.each([[{}], [['a', 'b']], [{ a: 0 }], [{ a: 'high' }]])('rejects the topics %j', (topics) => {
    expect(() => sluice.work(topics as never, () => undefined)).toThrow(/weight/)
  })
})

test('a rate limit holds across workers and partitions, includes retries, and can be removed', async () => {
  await sluice.createTopic('limited', { partitions: 3 })
  await sluice.publishAll(
    'limited',
    numbers(2000).map((n) => ({ value: n, key: String(n) })),
  )
  const startedMs = performance.now()
  const excess: number[] = []
  const options = { group: 'api', rateLimit: 20, concurrency: 16, onError: () => undefined }
  for (let workers = 0; workers < 3; workers++)
    void sluice.work('limited', options, ({ offset, deliveryCount }) => {
      excess.push(excess.length - (20 * (performance.now() - startedMs)) / 1000)
      if (offset < 3 && deliveryCount === 1) throw new Error('try again')
    })
  await eventually(() => expect(excess.length).toBeGreaterThan(30), WAIT_MS)
  expect(Math.max(...excess)).toBeLessThanOrEqual(1)
  const { topics } = await sluice.request('PATCH', '/groups/api', { rate_limit: 0 })
  expect(JSON.stringify(topics)).not.toContain('rate_limit')
  await broker.drained('limited', 'api')
})

test('a rate-limited loop with follow: false reads to the end', async () => {
  await sluice.publishAll(
    'slow-loop',
    numbers(5).map((value) => ({ value })),
  )
  const texts = []
  for await (const { text } of sluice.subscribe('slow-loop', { group: 'slow', rateLimit: 10, follow: false }))
    texts.push(text)
  expect(texts).toEqual(['0', '1', '2', '3', '4'])
})
