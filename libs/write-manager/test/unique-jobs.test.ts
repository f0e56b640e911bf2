import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { TestCluster } from '@sluice/broker/testing'
import { newLeaseTerms } from '@sluice/contracts'
import { deadlineHeaders, dedupKeyHash, encodeSourceBatch, toConsumerId, toTopicName } from '@sluice/domain'
import { randomId } from '@sluice/foundation'
import { eventually, runAtOnce } from '@sluice/foundation/testing'
import { type Running, runWriteManager } from './running-write-manager.js'

const KEYS_MAX = 200_000
const UNIQUE = { message: 'job', dedup_key: 'k', dedup_until: 'finished' }
const TICKET = '6f1c2a52-8d0e-4b7a-9c55-2f4f1f0b7e11'
const DAY_MS = 86_400_000

let manager: Running
let producer_id: number

beforeEach(async () => {
  manager = await runWriteManager({}, await TestCluster.start(1))
  producer_id = await manager.register('A')
})

afterEach(async () => {
  await manager.stop()
  await manager.cluster.close()
})

const produce = async (fields: object, topic = 'A') =>
  (await manager.request('POST', '/producer/produce', { producer_id, topic, ...fields })).body
const partition = () => manager.cluster.partition('A')

async function passDays(count: number): Promise<void> {
  for (let day = 0; day < count; day++) {
    partition().aheadMs += DAY_MS
    partition().replica.growOlder()
    runAtOnce(partition().replica.expireKeys())
    // It commits after whatever the sweep has proposed.
    await partition().replica.leader().appends.removeSource('none')
  }
}

test('a unique key outlasts the window, is free once retention deletes its job, and is then removed', async () => {
  await produce(UNIQUE)
  await passDays(3)
  expect(await produce({ message: 'plain', dedup_key: 'k' })).toMatchObject({ offset: 0, duplicate: true })
  await partition().trim(1)
  expect(await produce(UNIQUE)).toMatchObject({ offset: 1 })
  await partition().trim(2)
  await passDays(1)
  expect(partition().replica.heldKeys.size).toBe(1)
  await passDays(1)
  expect(partition().replica.heldKeys.size).toBe(0)
})

test('a sweep keeps a key whose job is reopened after the sweep has found it free', async () => {
  const [topic, consumerId] = [toTopicName('A'), toConsumerId(1)]
  const { metadata } = manager.cluster
  metadata.propose({
    kind: 'register-consumer',
    at: 0,
    topic,
    start: 'earliest',
    ack: 'each',
    autoOffsetReset: 'earliest',
    leases: newLeaseTerms(topic, {}, { featureLevel: 12 }),
  })
  metadata.propose({ kind: 'name-consumer', at: 0, topic, id: consumerId, groupName: 'workers' })
  await produce({ ...UNIQUE, dedup_group: 'workers' })
  const leader = partition().replica.leader()
  const seek = (offset: number) =>
    leader.updateConsumer({ kind: 'set', consumerId, requestId: randomId(), offset, forwardOnly: false })
  await seek(1)
  await passDays(1)
  partition().aheadMs += DAY_MS
  const sweep = leader.holds.sweep()
  // The first step checks the key, and the second one removes it.
  expect([sweep.next().done, sweep.next().done]).toEqual([false, false])
  await seek(0)
  runAtOnce(sweep)
  await leader.appends.removeSource('none')
  expect(await produce(UNIQUE)).toMatchObject({ offset: 0, duplicate: true })
})

test('the publisher and the broker are warned of a missing group that a key waits for', async () => {
  expect(await produce({ ...UNIQUE, dedup_group: 'wrokers' })).toMatchObject({
    offset: 0,
    warnings: [{ code: 'DEDUP_GROUP_NOT_FOUND', message: expect.stringContaining('has no group wrokers') }],
  })
  expect(await produce({ message: 'plain' })).not.toHaveProperty('warnings')
  await passDays(2)
  expect(partition().warnings).toEqual([expect.stringContaining('A.1 are waiting for group wrokers')])
})

test("a resent request does not give a duplicate's expired ticket to a later job", async () => {
  await produce(UNIQUE)
  const request = { ...UNIQUE, ticket: TICKET, source: { id: 's', position: 1 } }
  await produce(request)
  const { tickets } = partition().replica.heldKeys
  await passDays(3)
  expect([...tickets.all()]).toMatchObject([{ offset: 0 }])
  await partition().trim(1)
  await produce(UNIQUE)
  await passDays(2)
  await produce(request)
  expect(tickets.size).toBe(0)
})

test('a full table rejects new keys, and evicts only free ones', async () => {
  const job = { timestamp: 1, key: null, value: null, headers: [], hold: { group: 'workers' } }
  for (let position = 0; position < KEYS_MAX; position += 10_000) {
    const records = Array.from({ length: 10_000 }, (_, i) => ({
      ...job,
      keyHash: position + i === 1 ? dedupKeyHash('held') : String(position + i).padStart(32, 'f'),
    }))
    await partition().produce(encodeSourceBatch(records, { id: 's', position, token: 't' }, 1))
  }
  const { replica } = partition()
  await expect(replica.leader().holds.checkRoom(1)).rejects.toThrow('A.1 has reached its limit of 200000')
  await partition().trim(1)
  await eventually(async () => expect(await produce(UNIQUE)).toMatchObject({ offset: KEYS_MAX }), 30_000)
  expect(await produce({ ...UNIQUE, dedup_key: 'held' })).toMatchObject({ offset: 1, duplicate: true })
  expect(replica.heldKeys.size).toBe(KEYS_MAX)
}, 60_000)

test.each([[[UNIQUE]], [['before', UNIQUE, 'after']]])(
  'a resent source request does not store the duplicate in %j once its key is free',
  async (messages) => {
    await produce(UNIQUE)
    const request = { source: { id: 's', position: 1 }, messages }
    expect((await produce(request))['messages']).toEqual(
      messages.map((one) => ({ partition: 'A.1', duplicate: one === UNIQUE || undefined })),
    )
    await partition().trim(1)
    expect((await produce(request))['messages']).toMatchObject(messages.map(() => ({ duplicate: true })))
    expect(partition().end).toBe(messages.length)
  },
)

test("a source's dedup keys apply across partitions and within a request", async () => {
  await manager.request('POST', '/topics', { topic_name: 'B', partitions: 2 })
  producer_id = await manager.register('B')
  const to = (number: number, dedup_key: string) => ({ message: '', partition: number, dedup_key })
  await produce(to(1, 'a'), 'B')
  await produce(
    { source: { id: 's', position: 1 }, messages: [to(2, 'a'), to(1, 'b'), to(2, 'b'), to(1, 'b')] },
    'B',
  )
  expect([1, 2].map((number) => manager.cluster.partition('B', number).end)).toEqual([2, 0])
})

test.each([
  [{ dedup_key: undefined }, 'dedup_until'],
  [{ dedup_until: 'forever' }, 'dedup_until'],
  [{ dedup_until: 'window', dedup_group: 'g' }, 'dedup_group'],
  [{ dedup_group: 'a b' }, 'dedup_group'],
  [{ ticket: TICKET }, 'ticket'],
  [{ ticket: '0.1', source: { id: 's', position: 1 } }, 'ticket'],
  [{ delay_ms: 1, schedule_id: 'x' }, 'dedup_key'],
])('%j is rejected', async (fields, field) => {
  expect(await produce({ ...UNIQUE, ...fields })).toMatchObject({ code: 'INVALID_REQUEST', field })
})

test('a late job that is not committed yet makes no concurrent job a duplicate', async () => {
  const job = { timestamp: 1, key: null, value: null, keyHash: dedupKeyHash('k'), hold: { group: 'workers' } }
  const { appends } = (await partition().leader()).replica.leader()
  const send = (id: string, headers: ReturnType<typeof deadlineHeaders>) =>
    appends.produce(encodeSourceBatch([{ ...job, headers }], { id, position: 1, token: 't' }, 1))
  const [late, fresh] = [send('late', deadlineHeaders({ expiresAt: 1 }, 0)), send('fresh', [])]
  await expect(fresh).rejects.toThrow('still reading the previous job')
  expect(await late).toMatchObject({ baseOffset: 0 })
  expect(await produce(UNIQUE)).toMatchObject({ offset: 1 })
})
