import { describe, expect, test } from '@jest/globals'
import { type BatchOptions, type Message, Sluice, type WorkOptions } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, sluice, useCluster } from '../fixture.js'

const WAIT_MS = 60_000

useCluster({ brokers: 1 })

const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i)

async function fill(topic: string, values: readonly unknown[]): Promise<void> {
  await sluice.createTopic(topic, { partitions: 1 })
  await sluice.publishAll(
    topic,
    values.map((value, i) => ({ value, key: `key-${i}` })),
  )
}

describe('a worker whose handlers turn slow', () => {
  test.each<[string, number[], WorkOptions, number]>([
    ['plain', [1], {}, 1],
    ['keyed', [1], { order: 'key' }, 1],
    ['batched', [1], {}, 5],
    ['weighted', [3, 1], {}, 1],
    ['strict', [3, 1], { strict: true }, 1],
    ['limited', [3, 1], { rateLimit: 500 }, 1],
  ])(
    'leaves every other job to a late worker, on its first attempt (%s)',
    async (group, weights, more, batchSize) => {
      const topics = Object.fromEntries(weights.map((weight) => [`${group}-${weight}`, weight]))
      for (const topic of Object.keys(topics)) await fill(topic, numbers(200))
      const options = { group, concurrency: 4, batchSize, ...more }
      const started: Message[] = []
      const slow = Promise.withResolvers<undefined>()
      let slowCount = 0
      void sluice.workBatch(topics, options, async (messages) => {
        if (started.push(...messages) < 70) return
        slowCount++
        await slow.promise
      })
      await eventually(() => expect(slowCount).toBe(4), WAIT_MS)
      void sluice.workBatch(topics, options, (messages) => void started.push(...messages))
      await eventually(() => expect(started).toHaveLength(200 * weights.length), WAIT_MS)
      expect(started.filter(({ deliveryCount }) => deliveryCount > 1)).toEqual([])
      slow.resolve(undefined)
    },
  )

  test.each(['any', 'key'] as const)('continues in order after a release (order %s)', async (order) => {
    const group = `ordered-${order}`
    await fill(group, numbers(60))
    const seen: string[] = []
    void sluice.work(group, { group, order }, async ({ offset, deliveryCount }) => {
      seen.push(`${offset}/${deliveryCount}`)
      if (offset !== 20) return
      await eventually(async () => {
        const { body } = await cluster.api.get(`/groups/${group}`)
        expect(body).toMatchObject({ topics: [{ partitions: [{ leased: 1 }] }] })
      }, WAIT_MS)
    })
    await eventually(() => expect(seen).toEqual(numbers(60).map((offset) => `${offset}/1`)), WAIT_MS)
  })
})

describe('a crash', () => {
  /**
   * Runs a worker process until it is killed. `poison` kills it once `flaky`, which fails its first attempt, is running its
   * second. It does not wait for that after a restart.
   */
  async function crash(
    topics: Record<string, number>,
    options: object,
    waitsForFlaky: boolean,
  ): Promise<void> {
    const worker = currentWorld().spawn('worker')
    const running = new Set<string>()
    const handle = async (message: Message): Promise<void> => {
      if (message.text === 'flaky' && message.deliveryCount === 1) {
        message.nack()
        return
      }
      running.add(message.text)
      if (running.has('poison') && (running.has('flaky') || !waitsForFlaky)) worker.kill()
      if (waitsForFlaky || !worker.isAlive) await Promise.withResolvers().promise
    }
    const working = worker.run(() =>
      new Sluice(cluster.simulated.url).workBatch(
        topics,
        { ...options, onError: () => undefined },
        (messages) => messages.map(handle),
      ),
    )
    await expect(working).rejects.toThrow('worker has exited')
  }

  /** Finishes a group's remaining messages, and returns its dead letters. */
  async function deadLettersOf(topics: Record<string, number>, group: string): Promise<string[]> {
    void sluice.work(topics, { group, leaseMs: 60_000 }, () => undefined)
    await eventually(async () => {
      const { body } = await cluster.api.get(`/groups/${group}`)
      expect(body).toMatchObject({ topics: Object.keys(topics).map(() => ({ lag: 0 })) })
    }, WAIT_MS)
    const texts: string[] = []
    for await (const { text } of sluice.subscribe(`${group}.dead`, { follow: false })) texts.push(text)
    return texts
  }

  test.each<[string, string[][], object]>([
    ['single', [['poison', 'flaky', 'healthy']], { batchSize: 1 }],
    ['batch', [['poison', 'flaky', 'healthy']], { batchSize: 10 }],
    ['pool', [['flaky'], ['poison'], ['healthy']], { batchSize: 1 }],
    ['limited-pool', [['flaky'], ['poison']], { batchSize: 1, rateLimit: 5 }],
    ['paced-pool', [['flaky'], ['poison']], { batchSize: 1, sharedRateLimit: 5 }],
  ])(
    'dead-letters no other message, not even one on its own last attempt (%s)',
    async (group, contents, more) => {
      const topics = Object.fromEntries(contents.map((_, i) => [`${group}-${i}`, 1]))
      for (const [i, values] of contents.entries()) await fill(`${group}-${i}`, values)
      const options = {
        group,
        concurrency: 4,
        maxDeliveries: 2,
        leaseMs: 5000,
        deadLetterTopic: `${group}.dead`,
        ...more,
      }
      await crash(topics, options, true)
      await crash(topics, options, false)
      expect(await deadLettersOf(topics, group)).toEqual(['poison'])
    },
  )

  test('with a single attempt dead-letters no message that was waiting in another topic', async () => {
    const topics = { 'once-0': 2, 'once-1': 1 }
    await fill('once-0', ['poison', 'healthy'])
    await fill('once-1', ['healthy'])
    const options = {
      group: 'once',
      batchSize: 1,
      maxDeliveries: 1,
      leaseMs: 5000,
      deadLetterTopic: 'once.dead',
    }
    await crash(topics, options, false)
    expect(await deadLettersOf(topics, 'once')).toEqual(['poison'])
  })
})

describe('under a shared rate limit', () => {
  /** Runs three clients until they have handled `count` messages, checks the rate, and returns their batches. */
  async function batchesOf(
    topics: Readonly<Record<string, number>>,
    options: BatchOptions & { sharedRateLimit: number; batchSize: number },
    count: number,
  ): Promise<Message[][]> {
    const clients = numbers(3).map(() => new Sluice(cluster.simulated.url))
    const batches: Message[][] = []
    const excess: number[] = []
    const done = Promise.withResolvers<undefined>()
    const startedMs = performance.now()
    const workers = clients.map((client) =>
      client.workBatch(topics, { concurrency: 4, ...options }, (messages) => {
        excess.push(
          batches.flat().length - (options.sharedRateLimit * (performance.now() - startedMs)) / 1000,
        )
        batches.push(messages)
        if (batches.flat().length >= count) done.resolve(undefined)
      }),
    )
    await Promise.race([done.promise, ...workers])
    await Promise.all(clients.map((client) => client.close()))
    expect(Math.max(...excess)).toBeLessThanOrEqual(0)
    expect(batches.flat().filter(({ deliveryCount }) => deliveryCount > 1)).toEqual([])
    return batches
  }

  test.each<[string, WorkOptions]>([
    ['paced', {}],
    ['paced-once', { maxDeliveries: 1, concurrency: 1 }],
  ])('strict priority holds across workers (%s)', async (name, more) => {
    const topics = { [`${name}-high`]: 2, [`${name}-low`]: 1 }
    for (const topic of Object.keys(topics)) await fill(topic, numbers(30))
    const batches = await batchesOf(topics, { ...more, sharedRateLimit: 50, batchSize: 1, strict: true }, 60)
    // Another worker's last messages may still be in transit when the first worker finds the topic empty.
    const early = batches.slice(0, 30).filter(([first]) => first!.topic.endsWith('low'))
    expect(early.length).toBeLessThanOrEqual(6)
  })

  test('topics get their weighted shares, in full batches', async () => {
    const topics = { 'shares-high': 4, 'shares-low': 1 }
    for (const topic of Object.keys(topics)) await fill(topic, numbers(2000))
    const batches = await batchesOf(topics, { sharedRateLimit: 600, batchSize: 20 }, 1000)
    expect(new Set(batches.map(({ length }) => length))).toEqual(new Set([20]))
    const lowCount = batches.filter(([first]) => first!.topic === 'shares-low').length
    // Each worker can be one turn ahead.
    expect(Math.abs(lowCount - batches.length / 5)).toBeLessThanOrEqual(3)
  })

  test('a partial batch costs only its own messages', async () => {
    const texts: string[] = []
    void sluice.workBatch('trickle', { sharedRateLimit: 20, batchSize: 10_000 }, (messages) => {
      texts.push(...messages.map(({ text }) => text))
    })
    for (const text of ['a', 'b', 'c']) {
      await sluice.publish('trickle', text)
      await eventually(() => expect(texts).toContain(text), WAIT_MS)
    }
  })

  test('a worker that waits for a permit leaves its messages to others', async () => {
    await fill('throttled', [0])
    const first = Promise.withResolvers<Message>()
    void sluice.work('throttled', { sharedRateLimit: 0.001, concurrency: 8 }, (message) =>
      first.resolve(message),
    )
    await first.promise
    await sluice.publish('throttled', 1)
    const second = Promise.withResolvers<Message>()
    void sluice.work('throttled', (message) => second.resolve(message))
    expect(await second.promise).toMatchObject({ text: '1', deliveryCount: 1 })
  })
})
