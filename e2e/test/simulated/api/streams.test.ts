import { delay } from '@sluice/foundation'
import { EventStream, until } from '@sluice/foundation/testing'
import { expect, test } from '@jest/globals'
import { StreamReaders } from '../../../src/workload/stream-readers.js'
import { cluster, useCluster } from '../fixture.js'

useCluster({ env: { SLUICE_RESTART_DELAY_MS: '100' } })

const MESSAGES = 600
/** The process to kill, by the number of messages received. */
const KILLED: Readonly<Record<number, string>> = {
  150: 'broker-1',
  300: 'read-manager',
  450: 'load-balancer',
}

test('a client that reconnects with the last event id misses no message, whichever process is killed', async () => {
  const { api } = cluster
  const topic = 'prices'
  await api.must('POST', '/topics', { topic_name: topic, partitions: 3 })
  const producer = { producer_id: await api.registerProducer(topic), topic_name: topic }
  const { consumer_id } = await api.must('POST', '/consumer/register', { topic_name: topic, ack: 'manual' })
  const url = `http://127.0.0.1:${cluster.port}/consumer/stream?consumer_id=${String(consumer_id)}&topic_name=${topic}`

  const publish = async (): Promise<void> => {
    for (let n = 0; n < MESSAGES; n++) {
      const message = { message: `m-${n}`, message_id: `m-${n}` }
      const isStored = (): Promise<boolean> =>
        api.post('/producer/produce', { ...producer, ...message }).then(
          ({ status }) => status === 200,
          () => false,
        )
      while (!(await isStored())) await delay(20)
    }
  }
  const publishing = publish()
  const seen: string[] = []
  const partitions = new Map<unknown, number>()
  let lastEventId = ''
  let connections = 0
  while (seen.length < MESSAGES) {
    connections++
    const stream = await EventStream.open(url, { 'last-event-id': lastEventId }).catch(() => undefined)
    if (stream === undefined) {
      await delay(100)
      continue
    }
    for (let next = await stream.next(); next !== undefined; next = await stream.next()) {
      lastEventId = next.id
      if (next.event !== 'message') continue
      const { message, partition, offset } = JSON.parse(next.data) as Record<string, unknown>
      const expected = partitions.get(partition) ?? 0
      // Messages after the last id are redelivered, and none is skipped.
      if (Number(offset) < expected) continue
      expect(offset).toBe(expected)
      partitions.set(partition, expected + 1)
      seen.push(String(message))
      if (seen.length === MESSAGES) break
      if (KILLED[seen.length] !== undefined)
        for (const process of cluster.processes())
          if (process.name.startsWith(KILLED[seen.length]!)) cluster.kill(process)
    }
    stream.close()
  }
  await publishing
  expect(connections).toBeGreaterThan(1)
  expect(new Set(seen).size).toBe(MESSAGES)
})

const LEASE_MS = 5000
const JOBS = Array.from({ length: 500 }, (_, n) => `job-${n}`)

/** The other jobs are published just before a read manager is killed, so that they are in flight. */
const EARLY_JOB_COUNT = 300
const READERS = [
  { name: 'one', kind: 'events' },
  { name: 'two', kind: 'web-socket' },
  { name: 'three', kind: 'events', diesAfter: 100 },
  { name: 'four', kind: 'web-socket', diesAfter: 150 },
] as const

interface SharedConsumer {
  readonly topic: string
  readonly readers: StreamReaders
  readonly publish: (jobs: readonly string[]) => Promise<void>
  readonly areDone: (count: number) => Promise<void>
}

async function sharedConsumer(terms: object): Promise<SharedConsumer> {
  const { api, port } = cluster
  const topic_name = `jobs-${Object.values(terms).join('-')}`
  await api.must('POST', '/topics', { topic_name, partitions: 3 })
  const producer_id = await api.registerProducer(topic_name)
  const registration = { topic_name, ack: 'each', lease_ms: LEASE_MS, ...terms }
  const { consumer_id } = await api.must('POST', '/consumer/register', registration)
  const consumer = { consumer_id: Number(consumer_id), topic_name }
  const readers = new StreamReaders({ api, port, consumer, leaseMs: LEASE_MS })
  return {
    topic: topic_name,
    readers,
    publish: async (jobs) => {
      for (let at = 0; at < jobs.length; at += 50)
        await api.must('POST', '/producer/produce', {
          producer_id,
          topic_name,
          messages: jobs.slice(at, at + 50),
        })
    },
    areDone: (count) =>
      until(
        () => readers.done.size >= count,
        60_000,
        () => `${readers.done.size} messages of ${topic_name} are done`,
      ),
  }
}

// The three consumers run side by side, because each mostly waits for leases to expire.
test('streaming workers neither lose nor share a message when a worker or a read manager dies, in each ordering mode', async () => {
  const orders = [{}, { order: 'time', window_ms: 100 }, { order: 'partition' }]
  const consumers = await Promise.all(orders.map(sharedConsumer))
  const stop = new AbortController()
  const running = consumers.flatMap(({ readers }) =>
    READERS.map((reader) => readers.read(reader, stop.signal)),
  )
  try {
    await Promise.all(consumers.map(({ publish }) => publish(JOBS.slice(0, EARLY_JOB_COUNT))))
    await Promise.all(consumers.map(({ areDone }) => areDone(200)))
    await Promise.all(consumers.map(({ publish }) => publish(JOBS.slice(EARLY_JOB_COUNT))))
    cluster.kill(cluster.process('read-manager'))
    await Promise.all(consumers.map(({ areDone }) => areDone(JOBS.length)))
  } finally {
    stop.abort()
    await Promise.all(running)
  }
  for (const { topic, readers } of consumers)
    expect({ topic, faults: readers.faults }).toEqual({ topic, faults: [] })
})
