import { expect, test } from '@jest/globals'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { sluice as command } from '../command.js'
import { cluster, sluice as client, useClusterPerTest } from '../fixture.js'

const LIMIT_MS = 20_000
const ONE_ROW = { bucket: 0, count: 1, digest: 1 }

const startCluster = useClusterPerTest()

async function start(brokers: number): Promise<void> {
  await startCluster({ brokers })
  await client.createTopic('orders', { partitions: 1 })
}

async function workForAWhile(): Promise<readonly string[]> {
  const texts: string[] = []
  const done = new AbortController()
  const working = client.work('orders', { signal: done.signal, results: true }, ({ text }) => {
    texts.push(text)
    return 'paid'
  })
  await delay(8000)
  done.abort()
  await working
  return texts
}

async function loseResult() {
  const job = client.job(await client.publish('orders', 'first'))
  await workForAWhile()
  const { id } = await cluster.leaderOf('orders.1')
  const leader = cluster.simulated.brokers[id - 1]!
  const { groupId } = leader.database.partitions().find(({ topic }) => topic === 'orders')!
  // A running leader would still have the result in memory.
  await cluster.whileDown(leader, () => {
    const tables = leader.database.snapshot()
    const outcomes = tables.outcomes as Map<number, unknown>
    outcomes.clear()
    leader.database.restore({
      ...tables,
      proofDifferences: [{ table: 'outcome_chunks', scope: groupId, ...ONE_ROW }],
    })
    return Promise.resolve()
  })
  while ((await cluster.leaderOf('orders.1')).id !== id) await delay(2000)
  return { job, leader, groupId }
}

const untilHealthNames = (table: string) =>
  until(
    async () => JSON.stringify((await cluster.api.must('GET', '/overview'))['problems']).includes(table),
    LIMIT_MS,
  )

test('a single broker rebuilds a schedule index that has lost rows, and releases each message once', async () => {
  await start(1)
  for (const text of ['a', 'b']) await client.publish('orders', text, { delayMs: 5000 })
  await delay(2000)
  const { database } = cluster.simulated.brokers[0]!
  const tables = database.snapshot()
  const [index] = tables.schedules.values()
  Object.assign(index!, { messages: index!.messages.slice(1) })
  database.restore({
    ...tables,
    proofDifferences: [{ table: 'scheduled_messages', scope: index!.state.id, ...ONE_ROW }],
  })
  expect(await workForAWhile()).toEqual(['a', 'b'])
  await untilHealthNames('scheduled_messages')
})

test('a leader that has lost a result copies it from another replica', async () => {
  await start(3)
  const { job, leader, groupId } = await loseResult()
  expect(await job.status()).toMatchObject({ state: 'completed', result: 'paid' })
  await untilHealthNames('outcome_chunks')
  await until(
    () => [...(leader.database.snapshot().outcomes.get(groupId)?.values() ?? [])][0]?.size === 1,
    LIMIT_MS,
  )
})

test('the only replica names a lost result and keeps working, and the advised command makes the job unknown', async () => {
  await start(1)
  const { job, leader } = await loseResult()
  await expect(job.status()).rejects.toMatchObject({ code: 'STATE_DAMAGED' })
  await client.publish('orders', 'second')
  expect(await workForAWhile()).toEqual(['second'])
  await command(['verify', '--topic', 'orders', '--skip-lost', '--broker', new URL(leader.url).host], cluster)
  expect(await job.status()).toMatchObject({ state: 'unknown' })
})

test.each(['retry', 'seek'])(
  'a %s that would remove a damaged outcome is rejected, even if memory has it',
  async (action) => {
    await start(1)
    const job = client.job(await client.publish('orders', 'first'))
    const done = new AbortController()
    const working = client.work('orders', { signal: done.signal, maxDeliveries: 1 }, (message) =>
      message.nack(),
    )
    await until(async () => (await job.status()).state === 'failed', LIMIT_MS)
    done.abort()
    await working
    const { database } = cluster.simulated.brokers[0]!
    const { groupId } = database.partitions().find(({ topic }) => topic === 'orders')!
    await delay(6000)
    const { cursors } = (await database.stores().partitions.load(groupId))!
    database.restore({
      ...database.snapshot(),
      proofDifferences: [{ table: 'outcome_chunks', scope: groupId, ...ONE_ROW }],
    })
    await expect(
      action === 'retry'
        ? job.retry()
        : client.request('POST', '/consumer/seek', {
            topic: 'orders',
            consumer_id: cursors[0]!.consumerId,
            to: 'earliest',
          }),
    ).rejects.toMatchObject({ code: 'STATE_DAMAGED' })
  },
)
