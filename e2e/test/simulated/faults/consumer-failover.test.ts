import { randomBytes } from 'node:crypto'
import { beforeEach, expect, test } from '@jest/globals'
import { type Message, Sluice } from '@sluice/client'
import { until } from '@sluice/foundation/testing'
import { cluster, sluice, useCluster } from '../fixture.js'

useCluster()
beforeEach(() =>
  until(
    async () => {
      const brokers = cluster.processes().filter(({ kind }) => kind === 'broker')
      const probes = await Promise.all(
        brokers.map(({ port }) => fetch(`http://127.0.0.1:${port}/health/ready`)),
      )
      return probes.filter(({ ok }) => ok).length === 3
    },
    60_000,
    () => 'A broker that an earlier test killed has not recovered.',
  ),
)

test('a stalled read manager neither takes nor requeues messages that another one has since delivered', async () => {
  const { api } = cluster
  const producer = await api.registerProducer('still')
  const sent = Array.from({ length: 250 }, (_, i) => `m${i}`)
  await api.must('POST', '/producer/produce', { producer_id: producer, topic_name: 'still', messages: sent })
  const consumer = await api.registerConsumer('still')
  const delivered: string[] = []
  const call = { consumer_id: consumer, topic_name: 'still', max_messages: 5 }
  const read = async (): Promise<number> => {
    const id = randomBytes(16).toString('hex')
    for (;;) {
      const response = await api.raw('POST', '/consumer/consume', JSON.stringify(call), {
        'idempotency-key': id,
      })
      if (response.status !== 200) continue
      const messages = response.body['messages'] as { message: string }[]
      delivered.push(...messages.map(({ message }) => message))
      return messages.length
    }
  }
  for (const index of [0, 1]) {
    const manager = cluster.simulated.readManagers[index]!
    manager.pause()
    try {
      // One of these requests waits at the paused manager until the load balancer retries it elsewhere.
      for (let i = 0; i < 4; i++) await read()
    } finally {
      manager.resume()
    }
    for (let i = 0; i < 10; i++) await read()
  }
  while ((await read()) > 0);
  expect(delivered).toEqual(sent)
})

test('nothing is lost, repeated or out of order while leaders are killed', async () => {
  const count = 60_000
  await sluice.createTopic('numbers', { partitions: 3 })
  const numbers = function* () {
    for (let i = 0; i < count; i++) yield { value: String(i), key: `key-${i % 100}` }
  }
  const publishing = sluice.publishAll('numbers', numbers())
  const newest = new Map<string, number>()
  const outOfOrder: string[] = []
  let read = 0
  const kills = (async () => {
    for (const after of [count / 6, count / 2]) {
      await until(
        () => Promise.resolve(read >= after),
        60_000,
        () => `${read} messages were read`,
      )
      cluster.kill(await cluster.leaderOf('numbers.1'))
    }
  })()
  for await (const message of sluice.subscribe('numbers')) {
    const key = message.key as string
    const previous = newest.get(key) ?? Number(key.slice(4)) - 100
    if (Number(message.text) !== previous + 100) outOfOrder.push(`${message.text} after ${previous}`)
    newest.set(key, previous + 100)
    if (++read === count || outOfOrder.length > 0) break
  }
  expect(outOfOrder).toEqual([])
  await kills
  expect(await publishing).toBe(count)
})

const PARTITIONS = 4
const GROUP = { group: 'ledger', order: 'partition', leaseMs: 5000 } as const

interface Handled {
  readonly member: string
  readonly offset: number
}

test('one member reads each partition in order, while members join, leave and crash, and leaders are killed', async () => {
  await sluice.createTopic('entries', { partitions: PARTITIONS })
  const handled = new Map<string, Handled[]>()
  const failed = new Set<string>()
  let doneCount = 0
  const workAs = (member: string) => {
    const stop = new AbortController()
    const handler = async ({ partition, offset }: Message): Promise<void> => {
      await new Promise((resolve) => setTimeout(resolve, 2))
      const place = `${partition}/${offset}`
      if (offset % 50 === 7 && !failed.has(place)) {
        failed.add(place)
        throw new Error('no paper')
      }
      const list = handled.get(partition) ?? []
      // A message may be redelivered when a machine stalls for longer than its lease, but never before an earlier one.
      const next = Math.max(-1, ...list.map((one) => one.offset)) + 1
      if (offset > next) skippedAhead.push(`${place} came before ${next}`)
      if (offset === next) doneCount++
      handled.set(partition, [...list, { member, offset }])
    }
    const options = { ...GROUP, concurrency: 8, signal: stop.signal, onError: () => undefined }
    return { stop, working: new Sluice(cluster.simulated.url).work('entries', options, handler) }
  }
  const skippedAhead: string[] = []

  const count = 4000
  const entries = function* () {
    for (let i = 0; i < count; i++) yield { value: String(i), key: `key-${i % 97}` }
  }
  const one = workAs('one')
  await sluice.publishAll('entries', entries())

  // This member leases messages and then goes silent.
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic_name: 'entries',
    group: 'ledger',
    ack: 'each',
    order: 'partition',
    lease_ms: 5000,
  })
  const doomed = { consumer_id, topic_name: 'entries', member: 'doomed', max_messages: 20, wait_ms: 20_000 }
  const taken = await sluice.request('POST', '/consumer/consume', doomed)
  expect(taken['messages']).not.toHaveLength(0)

  const two = workAs('two')
  const reached = (share: number) =>
    until(
      () => Promise.resolve(doneCount >= count * share),
      120_000,
      () => `${doneCount} of ${count} messages are done`,
    )
  await reached(0.3)
  cluster.kill(await cluster.leaderOf('entries.1'))
  await reached(0.6)
  one.stop.abort()
  await one.working
  const three = workAs('three')
  await reached(1)
  for (const { stop, working } of [two, three]) {
    stop.abort()
    await working
  }

  expect(skippedAhead).toEqual([])
  expect(failed.size).toBeGreaterThan(0)
  expect(new Set([...handled.values()].flat().map(({ member }) => member))).toEqual(
    new Set(['one', 'two', 'three']),
  )
})
