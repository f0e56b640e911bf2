import { afterEach, beforeAll, expect, test } from '@jest/globals'
import { groupLogPartitionOf, type ResponseOf } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import { TransactionalProducer } from '../../../src/workload/transactions/producer.js'
import { GroupClients } from '../../kafka/group-clients.js'
import { valuesOf } from '../api/queries.js'
import { cluster, sluice, useCluster } from '../fixture.js'
import { logOf, TransactionClients } from './transaction-clients.js'

const WAIT_MS = 60_000
const IDS_MAX = 100

let clients: GroupClients

useCluster({ env: { SLUICE_KAFKA_TRANSACTIONAL_IDS_MAX: String(IDS_MAX) } })
beforeAll(() => {
  clients = new GroupClients(cluster)
})
afterEach(() => clients.close())

const list = async (query = '') =>
  (await sluice.request('GET', `/transactions?${query}`)) as ResponseOf<'listTransactions'>
const abort = (transactional_id: string, started_at?: string | number) =>
  sluice.request('POST', '/transactions/abort', { transactional_id, started_at })
const notOpen = (reason: string) => ({
  code: 'TRANSACTION_NOT_OPEN',
  message: expect.stringContaining(reason),
})

/** Sums the brokers' series that match each pattern. */
async function totalsOf(...patterns: readonly string[]): Promise<number[]> {
  const pages = await Promise.all(
    cluster.simulated.brokers.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()),
  )
  return patterns.map((pattern) =>
    [...pages.join('\n').matchAll(new RegExp(`^sluice_${pattern}.* (\\S+)$`, 'gm'))].reduce(
      (sum, [, value]) => sum + Number(value),
      0,
    ),
  )
}

test('a transaction that holds up consumers is reported until an operator aborts it, which fences its producer', async () => {
  const id = 'team/\0 1'
  for (const topic of ['orders', 'other']) await sluice.createTopic(topic, { partitions: 1 })
  const stuck = await clients.begin(id, 'orders')
  await sluice.publish('orders', 'after')
  await eventually(
    async () =>
      expect(await sluice.request('GET', '/overview')).toMatchObject({
        verdict: 'warning',
        problems: [
          { kind: 'transaction_open', topic: 'orders', summary: expect.stringContaining(JSON.stringify(id)) },
        ],
      }),
    WAIT_MS,
  )
  const young = await clients.begin('young', 'other')
  const oldest = await list('limit=1')
  expect(oldest).toMatchObject({
    transactions: [{ transactional_id: id, partitions: ['orders.1'] }],
    has_more: true,
  })
  expect(await list('topic=orders')).toMatchObject({
    transactions: [{ state: 'Ongoing' }],
    has_more: false,
    held_partitions: [{ partition: 'orders.1', stable_offset: 0, message_count: 2 }],
  })
  expect(await totalsOf('transactions_open', 'transaction_held_messages')).toEqual([2, 3])
  expect((await totalsOf('transaction_hold_seconds'))[0]).toBeGreaterThanOrEqual(10)

  await expect(abort('absent')).rejects.toMatchObject({ code: 'TRANSACTION_NOT_FOUND' })
  await expect(abort(id, 1)).rejects.toMatchObject(notOpen('different start time'))
  await abort(id, oldest.transactions[0]!.started_at)
  expect(await valuesOf('orders')).toEqual(['after'])
  await expect(stuck.commit()).rejects.toMatchObject({ type: 'INVALID_PRODUCER_EPOCH' })
  await young.commit()
  await expect(abort('young')).rejects.toMatchObject(notOpen('was committed'))
  expect(await sluice.request('GET', '/audit-events?kind=transaction-aborted')).toMatchObject({
    audit_events: [{ reason: expect.stringContaining(JSON.stringify(id)) }],
  })
  await eventually(async () => {
    expect(await sluice.request('GET', '/overview')).toMatchObject({ verdict: 'healthy' })
    expect(
      await totalsOf(
        'transactions_open',
        'transactions_total.*"aborted"',
        'aborted_ranges',
        'limit_used.*aborted_ranges',
      ),
    ).toEqual([0, 1, 1, 1])
  }, WAIT_MS)
})

test('an operator frees an id once its transaction has ended, and the next producer starts afresh', async () => {
  const free = () => sluice.request('POST', '/transactions/free', { transactional_id: 'taken' })
  await sluice.createTopic('freed', { partitions: 1 })
  const open = await clients.begin('taken', 'freed')
  await expect(free()).rejects.toMatchObject({ code: 'TRANSACTION_UNFINISHED', outcome: 'no' })
  await open.commit()
  const first = await free()
  await expect(free()).rejects.toMatchObject({ code: 'TRANSACTION_NOT_FOUND' })
  await (await clients.begin('taken', 'freed')).commit()
  const second = await free()
  expect(second).toMatchObject({ transactional_id: 'taken', producer_epoch: 0 })
  expect(second['producer_id']).not.toBe(first['producer_id'])
  expect(await valuesOf('freed')).toEqual(['taken', 'taken'])
  expect(await sluice.request('GET', '/audit-events?kind=transactional-id-freed')).toMatchObject({
    audit_events: [{ reason: 'freed "taken"' }, { reason: 'freed "taken"' }],
  })
})

test('of an abort and a concurrent commit, exactly one succeeds', async () => {
  await sluice.createTopic('raced', { partitions: 1 })
  const committed: string[] = []
  const rounds = 12
  for (let round = 0; round < rounds; round++) {
    const id = `raced-${round}`
    const transaction = await clients.begin(id, 'raced')
    // The time is virtual, so the delays move the commit through every step of the abort.
    const committing = new Promise((resolve) => setTimeout(resolve, 2 * round)).then(() =>
      transaction.commit(),
    )
    const [aborting, commit] = await Promise.allSettled([abort(id), committing])
    expect(aborting.status).not.toBe(commit.status)
    if (commit.status === 'fulfilled') committed.push(id)
  }
  expect(await valuesOf('raced')).toEqual(committed)
  expect([0, rounds]).not.toContain(committed.length)
})

test('while a partition is down, a decided commit cannot be aborted, and an abort has an unknown outcome', async () => {
  await sluice.createTopic('single', { partitions: 1, replicationFactor: 1 })
  await sluice.publish('single', 'first')
  const leader = await cluster.leaderOf('single.1')
  const logs = [...(await cluster.replicas())].filter(([name]) => name.startsWith('kafka:groups'))
  const [decided, undecided] = Array.from({ length: 20 }, (_, n) => `id-${n}`).filter(
    (id) => groupLogPartitionOf(id, logs)![1][0] !== leader.id,
  ) as [string, string]
  const transaction = await clients.begin(decided, 'single')
  await clients.begin(undecided, 'single')
  await cluster.whileDown(leader, async () => {
    transaction.commit().catch(() => undefined)
    await eventually(
      async () =>
        expect((await list()).transactions).toMatchObject([{ state: 'PrepareCommit' }, { state: 'Ongoing' }]),
      WAIT_MS,
    )
    await expect(abort(decided)).rejects.toMatchObject(notOpen('commit is decided'))
    await expect(abort(undecided)).rejects.toMatchObject({ outcome: 'unknown' })
  })
  await eventually(
    async () =>
      expect([(await list()).transactions, await valuesOf('single')]).toEqual([[], ['first', decided]]),
    WAIT_MS,
  )
})

test('the configured limit of ids rejects a burst, and the verdict names its setting', async () => {
  const router = new TransactionClients(cluster).router()
  const ids = Array.from({ length: 10 * IDS_MAX }, (_, n) => `job-0-${n}`)
    .filter((id) => logOf(id) === logOf('job-0-0'))
    .slice(0, IDS_MAX + 1)
  const burst = async (): Promise<void> => {
    for (const id of ids) await TransactionalProducer.open(router, id, WAIT_MS)
  }
  await expect(burst().finally(() => router.close())).rejects.toThrow('POLICY_VIOLATION')
  await eventually(
    async () =>
      expect((await sluice.request('GET', '/overview'))['problems']).toContainEqual(
        expect.objectContaining({
          kind: 'limit_usage',
          detail: expect.stringMatching(/100 of 100 .*SLUICE_KAFKA_TRANSACTIONAL_IDS_MAX/),
        }),
      ),
    WAIT_MS,
  )
})
