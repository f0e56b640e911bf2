import { expect, test } from '@jest/globals'
import { delay, SeededRandom } from '@sluice/foundation'
import { cluster, useCluster } from '../fixture.js'

interface Delivered {
  /** The true creation time. */
  readonly message: string
  readonly timestamp: number
  readonly clock_offset_ms?: number
  readonly ack_id: string
  readonly late?: true
}

const CLOCKS_OFF_MS = [-500, 0, 500]
const EACH = 150
const EVERY_MS = 20
const JITTER_MS = 200
const WINDOW_MS = 1000
const MARGIN_MS = 100
const TOTAL = CLOCKS_OFF_MS.length * EACH

useCluster({ brokers: 1 })

async function reader(
  topic: string,
  windowMs = WINDOW_MS,
): Promise<(count: number) => Promise<readonly Delivered[]>> {
  const { api } = cluster
  const registration = { topic_name: topic, ack: 'each', order: 'time', window_ms: windowMs }
  const { consumer_id } = await api.must('POST', '/consumer/register', registration)
  const consumer = { consumer_id, topic_name: topic }
  return async (count) => {
    const all: Delivered[] = []
    while (all.length < count) {
      const response = await api.must('POST', '/consumer/consume', {
        ...consumer,
        max_messages: 50,
        wait_ms: 30_000,
      })
      const messages = response['messages'] as readonly Delivered[]
      if (messages.length === 0) break
      all.push(...messages)
      const ackIds = messages.map(({ ack_id }) => ack_id)
      await api.must('POST', '/consumer/ack', { ...consumer, ack_ids: ackIds })
    }
    return all
  }
}

/**
 * Publishes from producers with skewed clocks and network jitter.
 * @returns the time from the creation of each message to its acknowledgement
 */
async function publish(topic: string, tellsOffset: boolean): Promise<ReadonlyMap<string, number>> {
  const latenciesMs = new Map<string, number>()
  const { api } = cluster
  const random = new SeededRandom(7)
  const sent = CLOCKS_OFF_MS.map(async (offMs) => {
    const producer = { producer_id: await api.registerProducer(topic), topic_name: topic }
    const calls: Promise<unknown>[] = []
    for (let i = 0; i < EACH; i++) {
      const now = Date.now()
      const message = {
        message: String(now),
        timestamp: now + offMs,
        ...(tellsOffset ? { clock_offset_ms: -offMs } : {}),
      }
      const leaves = delay(random.below(JITTER_MS))
      calls.push(
        leaves.then(async () => {
          await api.must('POST', '/producer/produce', { ...producer, ...message })
          latenciesMs.set(message.message, Date.now() - now)
        }),
      )
      await delay(EVERY_MS)
    }
    await Promise.all(calls)
  })
  await Promise.all(sent)
  return latenciesMs
}

const madeAt = (messages: readonly Delivered[]): readonly number[] =>
  messages.map(({ message }) => Number(message))
const lateOf = (messages: readonly Delivered[]): number => messages.filter(({ late }) => late === true).length
const inOrder = (times: readonly number[]): readonly number[] => times.toSorted((a, b) => a - b)

async function lateMessages(): Promise<number> {
  return Number((await cluster.api.must('GET', '/time'))['late_messages'])
}

test('messages of four partitions are delivered in timestamp order despite skewed producer clocks', async () => {
  await cluster.api.must('POST', '/topics', { topic_name: 'told', partitions: 4 })
  const read = await reader('told')
  const [delivered, latenciesMs] = await Promise.all([read(TOTAL), publish('told', true)])
  expect(delivered).toHaveLength(TOTAL)
  // On a busy machine, a publish can miss the window.
  const punctual = delivered.filter(({ message }) => latenciesMs.get(message)! + MARGIN_MS <= WINDOW_MS)
  expect(madeAt(punctual)).toEqual(inOrder(madeAt(punctual)))
  expect([lateOf(punctual), await lateMessages()]).toEqual([0, lateOf(delivered)])

  // The order depends only on the stored times, so a window that covers the slowest publish sorts every message.
  const readAll = await reader('told', Math.max(...latenciesMs.values()) + MARGIN_MS)
  const all = await readAll(TOTAL)
  expect(madeAt(all)).toEqual(inOrder(madeAt(delivered)))
  expect(lateOf(all)).toBe(0)
})

test('without clock offsets, late messages are marked and counted', async () => {
  await cluster.api.must('POST', '/topics', { topic_name: 'untold', partitions: 4 })
  const read = await reader('untold')
  const lateBefore = await lateMessages()
  const [delivered] = await Promise.all([read(TOTAL), publish('untold', false)])
  expect(delivered).toHaveLength(TOTAL)
  expect(madeAt(delivered)).not.toEqual(inOrder(madeAt(delivered)))
  expect(lateOf(delivered)).toBeGreaterThan(0)
  expect(await lateMessages()).toBe(lateBefore + lateOf(delivered))
})

test('messages that were held when every process was killed are delivered afterwards, in order', async () => {
  const { api } = cluster
  await api.must('POST', '/topics', { topic_name: 'killed', partitions: 4 })
  // The window must outlast the publish and the kill, also on a busy machine.
  const read = await reader('killed', 6000)
  const producer = { producer_id: await api.registerProducer('killed'), topic_name: 'killed' }
  const now = Date.now()
  const messages = [5, 3, 8, 1, 7, 2, 6, 4].map((place, i) => ({
    message: String(now + place),
    timestamp: now + place,
    partition: 1 + (i % 4),
  }))
  const reading = read(8).catch(() => [])
  await api.must('POST', '/producer/produce', { ...producer, messages })
  cluster.losePower()
  expect(await reading).toEqual([])
  await cluster.up()
  const delivered = await read(8)
  expect(madeAt(delivered)).toEqual([1, 2, 3, 4, 5, 6, 7, 8].map((place) => now + place))
})

/** Returns the timestamps, some of which are far out of order, sorted. */
async function publishBacklog(topic: string, count: number): Promise<readonly number[]> {
  const random = new SeededRandom(3)
  const start = Date.now() - 100_000
  const times = Array.from(
    { length: count },
    (_, i) => start + (random.below(20) === 0 ? random.below(i + 1) : i),
  )
  await cluster.api.must('POST', '/topics', { topic, partitions: 2 })
  const messages = times.map((timestamp, i) => ({ message: 'a', timestamp, key: String(i) }))
  await cluster.api.must('POST', `/topics/${topic}/messages`, { messages })
  return times.toSorted((a, b) => a - b)
}

test('a backlog that is much larger than a page is delivered in timestamp order', async () => {
  const times = await publishBacklog('backlog', 1000)
  const read = await reader('backlog')
  expect((await read(times.length)).map(({ timestamp }) => timestamp)).toEqual(times)
})

test('concurrent requests each receive one of the oldest messages', async () => {
  const topic = 'contended'
  const times = await publishBacklog(topic, 1000)
  await delay(2 * WINDOW_MS)
  const registration = { topic, ack: 'each', order: 'time', window_ms: WINDOW_MS }
  const { consumer_id } = await cluster.api.must('POST', '/consumer/register', registration)
  const consume = () => cluster.api.must('POST', '/consumer/consume', { topic, consumer_id, max_messages: 1 })
  const responses = await Promise.all(Array.from({ length: 100 }, consume))
  const received = responses.flatMap((response) =>
    (response['messages'] as Delivered[]).map(({ timestamp }) => timestamp),
  )
  expect(received.toSorted((a, b) => a - b)).toEqual(times.slice(0, 100))
})
