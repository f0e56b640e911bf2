import { expect, test } from '@jest/globals'
import { UnrecoverableError } from '@sluice/client'
import { eventually, until } from '@sluice/foundation/testing'
import { cluster, sluice, useCluster } from '../fixture.js'
import { messagesOf } from './queries.js'

useCluster({ brokers: 1 })

const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i)
const sorted = (values: Iterable<number>): number[] => [...values].sort((a, b) => a - b)

async function fill(topic: string, count: number, partitions = 1): Promise<void> {
  await sluice.createTopic(topic, { partitions })
  await sluice.createTopic(`${topic}.dead`, { partitions: 1 })
  await sluice.publishAll(
    topic,
    numbers(count).map((value) => ({ value, key: `key-${value % 5}` })),
  )
}

async function lagOf(group: string): Promise<number | undefined> {
  const { body } = await cluster.api.get(`/groups/${group}`)
  return (body['topics'] as readonly { readonly lag: number }[] | undefined)?.[0]?.lag
}

const drained = (group: string): Promise<void> =>
  until(
    async () => (await lagOf(group)) === 0,
    60_000,
    () => `${group} still has a lag`,
  )

test('loops that stop early use up no attempts, and keep the order of the partition', async () => {
  await fill('early', 40)
  const seen: [value: number, attempt: number][] = []
  for (let run = 0; run < 8; run++) {
    const stop = new AbortController()
    const options = { group: 'early', order: 'partition', maxDeliveries: 2, signal: stop.signal } as const
    for await (const message of sluice.subscribe('early', options)) {
      message.ack()
      if (seen.push([message.json(), message.deliveryCount]) % 5 > 0) continue
      if (run % 2 === 0) break
      stop.abort()
    }
  }
  expect(seen).toEqual(numbers(40).map((value) => [value, 1]))
})

test('workers that stop while a fetch is in flight use up no attempts', async () => {
  await fill('racing', 200, 3)
  const attempts: number[] = []
  while (attempts.length < 200) {
    const stop = new AbortController()
    const stopAt = Math.min(attempts.length + 7, 200)
    await sluice.work(
      'racing',
      { group: 'racing', concurrency: 4, signal: stop.signal },
      async ({ deliveryCount }) => {
        if (attempts.push(deliveryCount) >= stopAt) setTimeout(() => stop.abort(), attempts.length % 4)
        await cluster.api.get('/health/live')
      },
    )
  }
  expect(attempts).toEqual(numbers(200).map(() => 1))
})

test.each(['any', 'key', 'partition', 'time'] as const)(
  'follow: false reads everything with order %s',
  async (order) => {
    await fill(`all-${order}`, 60, 3)
    const messages = await messagesOf(`all-${order}`, { group: `all-${order}`, order, aheadMax: 8 })
    expect(sorted(messages.map((message) => message.json()))).toEqual(numbers(60))
  },
)

test('an UnrecoverableError dead-letters at once, with the group and the stack', async () => {
  await fill('hopeless', 1)
  let attempts = 0
  void sluice.work('hopeless', { group: 'hopeless', backoffMs: 60_000, onError: () => undefined }, () => {
    attempts++
    throw new UnrecoverableError('no such customer')
  })
  await drained('hopeless')
  expect(attempts).toBe(1)
  expect((await messagesOf('hopeless.dead')).map(({ headers }) => headers)).toMatchObject([
    {
      'dead-letter-error': 'no such customer',
      'dead-letter-group': 'hopeless',
      'dead-letter-stack': expect.stringContaining('worker-guarantees.test'),
    },
  ])
})

test('a batch with a failed message continues in the order of its partition', async () => {
  await fill('batches', 10)
  const batches: string[] = []
  const options = { group: 'batches', order: 'partition', batchSize: 4, onError: () => undefined } as const
  void sluice.workBatch('batches', options, (messages) => {
    batches.push(messages.map(({ text, deliveryCount }) => `${text}/${deliveryCount}`).join(' '))
    return messages.map(({ text, deliveryCount }) =>
      text === '1' && deliveryCount === 1 ? new Error('later') : undefined,
    )
  })
  await drained('batches')
  expect(batches.join(' ')).toBe('0/1 1/1 2/1 3/1 1/2 2/1 3/1 4/1 5/1 6/1 7/1 8/1 9/1')
})

test("onDeadLetter: 'block' holds up the key of a dead letter, and no other", async () => {
  await fill('blocked', 10)
  const handled: number[] = []
  const options = { group: 'blocked', order: 'key', onDeadLetter: 'block', onError: () => undefined } as const
  void sluice.work('blocked', options, (message) => {
    if (message.text === '0') throw new UnrecoverableError('hole')
    handled.push(message.json())
  })
  await until(
    async () => (await messagesOf('blocked.dead')).length === 1,
    30_000,
    () => 'no dead letter',
  )
  await sluice.publish('blocked', 10, { key: 'key-1' })
  await until(
    () => handled.includes(10) && handled.length >= 9,
    30_000,
    () => `handled ${handled.join()}`,
  )
  expect(sorted(handled)).toEqual([1, 2, 3, 4, 6, 7, 8, 9, 10])
  await expect(messagesOf('blocked', { group: 'blocked', order: 'key' })).rejects.toMatchObject({
    code: 'GROUP_BLOCKED',
  })

  // The key can be unblocked even if the dead letter is deleted.
  await sluice.request('DELETE', '/topics/blocked.dead')
  await sluice.request('PATCH', '/groups/blocked', { on_dead_letter: 'skip' })
  await drained('blocked')
  expect(handled.at(-1)).toBe(5)
})

test('a last attempt after an ordinary failure runs beside a slow handler', async () => {
  await fill('shared', 2)
  const slow = Promise.withResolvers<undefined>()
  const options = { group: 'shared', concurrency: 8, maxDeliveries: 2, onError: () => undefined }
  void sluice.work('shared', options, ({ text }) =>
    text === '0' ? slow.promise : Promise.reject(new Error('bad')),
  )
  await eventually(async () => expect(await messagesOf('shared.dead')).toHaveLength(1), 30_000)
  slow.resolve(undefined)
  await drained('shared')
})

test.each(['any', 'key'] as const)(
  'a slow handler delays the last attempt after an expired lease, and no other message (order %s)',
  async (order) => {
    const topic = `slow-${order}`
    await fill(topic, 2)
    const { consumer_id } = await sluice.request('POST', '/consumer/register', {
      topic_name: topic,
      group: topic,
      ack: 'each',
      start: 'earliest',
      order,
      deliveries_max: 2,
      lease_ms: 600_000,
    })
    const identity = { topic_name: topic, consumer_id }
    const { messages } = await sluice.request('POST', '/consumer/consume', { ...identity, max_messages: 1 })
    const seen: string[] = []
    const slow = Promise.withResolvers<undefined>()
    void sluice.work(topic, { group: topic, concurrency: 8 }, async ({ text }) => {
      seen.push(text)
      if (text === '1') await slow.promise
    })
    await eventually(() => expect(seen).toEqual(['1']), 30_000)
    const ack_ids = (messages as { ack_id: string }[]).map(({ ack_id }) => ack_id)
    await sluice.request('POST', '/consumer/extend', { ...identity, ack_ids, lease_ms: 1000 })
    const probe = { ...identity, max_messages: 1, has_others: true }
    await eventually(
      async () =>
        expect(await sluice.request('POST', '/consumer/consume', probe)).toMatchObject({
          last_attempt_waits: true,
        }),
      30_000,
    )
    await sluice.publish(topic, 'later', { key: 'other' })
    await eventually(() => expect(seen).toEqual(['1', 'later']), 30_000)
    slow.resolve(undefined)
    await drained(topic)
    expect(seen).toEqual(['1', 'later', '0'])
  },
)

test('a handler that outlasts handlerTimeoutMs fails its attempt, and frees its place', async () => {
  await fill('hung', 2)
  const [reasons, errors, handled] = [[], [], []] as [unknown[], unknown[], string[]]
  const onError = (error: unknown): number => errors.push(error)
  void sluice.work(
    'hung',
    { group: 'hung', maxDeliveries: 2, handlerTimeoutMs: 100, onError },
    ({ text, signal }) => {
      if (text !== '0') return handled.push(text)
      signal.addEventListener('abort', () => reasons.push(signal.reason))
      return new Promise(() => undefined)
    },
  )
  await drained('hung')
  expect(handled).toEqual(['1'])
  // The last error is reported after the response to its nack.
  await eventually(() =>
    expect(errors).toMatchObject([{ code: 'HANDLER_TIMEOUT' }, { code: 'HANDLER_TIMEOUT' }]),
  )
  expect(reasons).toEqual(errors)
  expect(await messagesOf('hung.dead')).toMatchObject([
    { headers: { 'dead-letter-error': 'The handler was still running after 100 ms.' } },
  ])
})
