import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { TestCluster } from '@sluice/broker/testing'
import { RPC, RpcMethod } from '@sluice/contracts'
import { decodeRecords } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { publish, type Running, runReadManager } from './running-read-manager.js'

const PAID = { headers: { type: 'paid' } }
const GROUP = { topic_name: 'A', group: 'g', ack: 'each' }

let cluster: TestCluster
let running: Running

beforeEach(async () => {
  cluster = await TestCluster.start()
  running = await runReadManager({}, cluster)
  await running.createTopic('A')
})

afterEach(async () => {
  await running.stop()
  await cluster.close()
})

const register = (fields: object) => running.request('POST', '/consumer/register', { ...GROUP, ...fields })

/** The first word of a value is its type. */
const publishTyped = (values: readonly string[]) =>
  publish(
    cluster,
    { topic: 'A' },
    values.map((value) => ({
      key: Buffer.from(value),
      value: Buffer.from(value),
      headers: [{ key: 'type', value: Buffer.from(value.split(' ')[0]!) }],
    })),
  )

async function take(consumer: number, max_messages = 100): Promise<string[]> {
  const { body } = await running.consume(consumer, 'A', { max_messages })
  return (body['messages'] as { message: string }[]).map(({ message }) => message)
}

test('a member inherits the filter, or sends an equal one, and cannot change or add one', async () => {
  const filter = { key: ['b', 'a'], headers: { type: ['paid'] } }
  const sorted = { ...PAID, key: ['a', 'b'] }
  for (const fields of [{ filter }, {}, { filter: sorted, lease_ms: 5000 }])
    expect((await register(fields)).body).toHaveProperty('settings.filter', sorted)
  await register({ group: 'plain' })
  const version = cluster.metadata.state.topicsVersion

  const changes = [
    await register({ filter: PAID, lease_ms: 6000 }),
    await register({ group: 'plain', filter: PAID }),
    await running.request('PATCH', '/groups/g', { filter: PAID }),
  ]
  for (const { body } of changes)
    expect(body).toMatchObject({
      code: 'GROUP_MISMATCH',
      field: 'filter',
      message: expect.stringContaining('"start": {"group"'),
    })
  expect(cluster.metadata.state.topicsVersion).toBe(version)
})

test.each([
  [{ filter: { headers: {} } }, 'at least one header'],
  [{ filter: PAID, ack: 'auto' }, 'needs "ack": "each"'],
])('the registration %j creates nothing', async (fields, message) => {
  const before = cluster.metadata.state.consumersOf('A').size
  expect(await register(fields)).toMatchObject({
    status: 400,
    body: { field: 'filter', message: expect.stringContaining(message) },
  })
  expect(cluster.metadata.state.consumersOf('A').size).toBe(before)
})

test.each(['any', 'key', 'partition', 'fair'])(
  'in order %s, only matches leave the broker, also when redeliveries and new messages share a batch',
  async (order) => {
    const consumer = await running.register('A', { ...GROUP, order, filter: PAID })
    const sent: string[] = []
    cluster.script = async (call, next) => {
      const response = await next()
      const batches = call.method === RpcMethod.LEASE ? RPC.LEASE.response.decode(response).batches : []
      for (const { value } of batches.flatMap((batch) => decodeRecords(batch)))
        sent.push(Buffer.from(value!).toString())
      return response
    }
    await publishTyped(['new 0', 'paid 1', 'paid 2', 'new 3', 'paid 4', 'new 5'])
    await publishTyped(['new 6'])
    await publishTyped(['paid 7'])
    expect(await take(consumer, 2)).toEqual(['paid 1', 'paid 2'])
    cluster.partition('A').aheadMs = 60_000
    expect((await take(consumer)).sort()).toEqual(['paid 1', 'paid 2', 'paid 4', 'paid 7'])
    expect(sent.sort()).toEqual(['paid 1', 'paid 1', 'paid 2', 'paid 2', 'paid 4', 'paid 7'])
  },
)

test.each([1, 5])(
  'a skipped message whose ack was lost is neither delivered nor dead-lettered, with %i attempts',
  async (max_deliveries) => {
    const consumerId = await running.register('A', { ...GROUP, filter: PAID, max_deliveries })
    await publishTyped(['new 0', 'new 1', 'paid 2'])
    const partition = cluster.partition('A')
    const lost = { consumerId, requestId: 'ab'.repeat(16), attempt: 1, from: 0, to: 2, at: 1, until: 1 }
    await (await partition.leader()).updateConsumer({ kind: 'lease', ...lost })

    expect(await take(consumerId)).toEqual(['paid 2'])
    expect(partition.replica.consumers.leases(consumerId).firstReached).toBe(2)
    expect(cluster.metadata.state.topic('A.dead')).toBeUndefined()
  },
)

test('a request passes any number of skipped messages in steps, and the broker responds to each', async () => {
  const consumer = await running.register('A', { ...GROUP, filter: PAID })
  for (let i = 0; i < 4; i++) await publishTyped(Array<string>(10_000).fill('new'))
  await publishTyped(['paid'])
  expect(await take(consumer)).toEqual(['paid'])
  expect(cluster.callsOf(RpcMethod.LEASE)).toHaveLength(2)
})

test.each([1, 2, 3, 4, 5, 6])(
  'seed %i: requests of any size receive each match once, in batches of any share of matches',
  async (seed) => {
    const random = new SeededRandom(seed)
    const consumer = await running.register('A', {
      ...GROUP,
      order: ['any', 'key', 'fair'][seed % 3],
      filter: PAID,
    })
    const values: string[] = []
    for (let batch = 0; batch < 40; batch++) {
      const share = [0, 0.1, 0.5, 0.95, 1, 1][random.below(6)]!
      const types = Array.from({ length: 1 + random.below(30) }, () =>
        random.next() < share ? 'paid' : 'new',
      )
      await publishTyped(types.map((type) => values[values.push(`${type} ${values.length}`) - 1]!))
    }
    const drain = async (): Promise<string[]> => {
      const received: string[] = []
      for (let some; (some = await take(consumer, 1 + random.below(50))).length > 0;) received.push(...some)
      return received.sort()
    }
    const matches = values.filter((value) => value.startsWith('paid')).sort()
    await take(consumer, 25)
    // The first leases expire, so that redeliveries and new messages share a response.
    cluster.partition('A').aheadMs = 60_000
    expect(await drain()).toEqual(matches)
  },
)
