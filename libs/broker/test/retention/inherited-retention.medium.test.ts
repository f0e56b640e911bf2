// What can change, or fail, during one round.
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { newLeaseTerms } from '@sluice/contracts'
import {
  BrokerError,
  DEAD_LETTER_HEADERS,
  encodeRecordBatch,
  ORIGIN_HEADER,
  toTopicName,
} from '@sluice/domain'
import { ManualClock } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, type MetadataCommand, MetadataState } from '@sluice/metadata'
import { pino } from 'pino'
import { DeadLetterIndex } from '../../src/dead-letters/dead-letter-index.js'
import { InheritedRetention } from '../../src/retention/inherited-retention.js'
import { batchOf, LIMITS, requestId, SingleReplica } from '../single-replica.js'

const COUNT = 10
const topic = toTopicName('jobs')
const at = 1

let jobs: SingleReplica
let dead: SingleReplica
let state: MetadataState
let retention: InheritedRetention
let requestCount = 0
/** The query of the limits, and the requests of a round, in their order. */
let steps: string[]
/** Each runs once, before the next step of its kind. */
let hooks: Map<string, () => unknown>

const propose = (command: MetadataCommand): Record<string, unknown> =>
  state.apply(state.version + 1, command).result
const unavailable = (): Promise<never> => Promise.reject(new BrokerError('NO_QUORUM', 'no leader'))

async function step(name: string): Promise<void> {
  steps.push(name)
  const run = hooks.get(name)
  hooks.delete(name)
  await run?.()
}

beforeEach(async () => {
  state = new MetadataState()
  steps = []
  hooks = new Map()
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  const settings = { ...DEFAULT_SETTINGS, replicationFactor: 1 }
  propose({ kind: 'bootstrap', at, clusterId: 'c', brokers, settings })
  propose({ kind: 'change-settings', at, deadAfterMs: {}, defaultRetention: { retentionMs: 1 } })
  for (const name of [topic, 'jobs.dead']) propose({ kind: 'create-topic', at, topic: name, partitions: 1 })
  jobs = await SingleReplica.start(LIMITS, state.partition(topic, 1))
  dead = await SingleReplica.start(LIMITS, state.partition('jobs.dead', 1))
  await jobs.replica.leader().appends.produce(batchOf(Array<string>(COUNT).fill('job')))
  const source = { state, refresh: () => step('refresh') }
  retention = new InheritedRetention({
    retention: { startUnder: () => step('query').then(() => COUNT) },
    replicas: new Map([[jobs.info.groupId, jobs.replica]]),
    source,
    letters: new DeadLetterIndex({
      source,
      clock: new ManualClock(),
      client: {
        position: () => step('index').then(() => dead.fetches.offsets(0)),
        read: (_groupId, request) => dead.fetches.read(request),
      },
    }),
    readBatches: (...range) => jobs.stores.batches.read(...range),
    logger: pino({ level: 'silent' }),
  })
})
afterEach(() => Promise.all([jobs.destroy(), dead.destroy()]))

function register(groupName: string): number {
  const leases = newLeaseTerms(topic, {}, DEFAULT_SETTINGS)
  const { consumerId } = propose({
    kind: 'register-consumer',
    at,
    topic,
    start: 'earliest',
    ack: 'each',
    leases,
  })
  const id = Number(consumerId)
  propose({ kind: 'name-consumer', at, id, topic, groupName })
  return id
}

async function finish(consumerId: number, from = 0, to = COUNT): Promise<number> {
  const leader = jobs.replica.leader()
  const range = { requestId: requestId(++requestCount), from, to }
  await leader.updateConsumer({ kind: 'lease', consumerId, ...range, attempt: 1, at, until: at + 1 })
  await leader.updateConsumer({ kind: 'acknowledge', consumerId, messages: [range] })
  return consumerId
}

async function storeLetter(consumerId: number, offset: number): Promise<void> {
  const headers = Object.entries({
    [ORIGIN_HEADER]: 'jobs.1',
    [DEAD_LETTER_HEADERS.offset]: offset,
    [DEAD_LETTER_HEADERS.consumer]: consumerId,
  }).map(([key, value]) => ({ key, value: Buffer.from(String(value)) }))
  const batch = encodeRecordBatch({ records: [{ timestamp: at, key: null, value: null, headers }] })
  await dead.replica.leader().appends.produce(batch)
}

/** Runs a round, and returns the log start. */
async function round(): Promise<number> {
  await jobs.flushed()
  steps = []
  await retention.enforce(new AbortController().signal)
  return jobs.replica.logStart
}

/** Runs `change` after the round has read the dead letters. */
const afterIndexing = (change: () => unknown) => hooks.set('index', () => hooks.set('refresh', change))

test('a group that only the current metadata has keeps its jobs', async () => {
  hooks.set('refresh', () => register('mail'))
  expect([await round(), retention.holds]).toMatchObject([0, [{ holder: 'group mail', offset: 0 }]])
})

test('nothing is deleted while the metadata or the dead letters are unavailable', async () => {
  await finish(register('mail'))
  hooks.set('refresh', unavailable)
  await expect(round()).rejects.toThrow('no leader')
  hooks.set('index', unavailable)
  expect([await round(), retention.holds]).toMatchObject([
    0,
    [{ holder: 'unchecked dead letters (no leader)' }],
  ])
  expect([await round(), retention.holds]).toEqual([COUNT, []])
})

test('a limit that is removed during a round deletes nothing', async () => {
  await finish(register('mail'))
  afterIndexing(() => propose({ kind: 'alter-topic', at, topic, settings: { retentionMs: null } }))
  expect(await round()).toBe(0)
})

test('a job that fails during a round is kept', async () => {
  const mail = await finish(register('mail'), 0, 3)
  afterIndexing(() => storeLetter(mail, 3).then(() => finish(mail, 3)))
  expect([await round(), await round()]).toEqual([3, 3])
})

test('a job that is redriven and fails again during a round is kept', async () => {
  const mail = await finish(register('mail'))
  await storeLetter(mail, 3)
  hooks.set('index', async () => {
    await jobs.replica.leader().updateConsumer({ kind: 'redrive', consumerId: mail, offset: 3 })
    await dead.replica.leader().trim(1)
    hooks.set('refresh', () => storeLetter(mail, 3).then(() => finish(mail, 3, 4)))
  })
  expect([await round(), await round()]).toEqual([3, 3])
})

test('a job that fails in a group that joins during a round is kept', async () => {
  await finish(register('mail'))
  afterIndexing(async () => storeLetter(await finish(register('audit')), 3))
  expect([await round(), await round()]).toEqual([0, 3])
})

test('a round neither queries a held backlog nor indexes unchanged dead letters again', async () => {
  const mail = await finish(register('mail'), 0, 5)
  await storeLetter(mail, 3)
  expect([await round(), steps]).toEqual([3, ['query', 'refresh', 'index', 'refresh']])
  await round()
  expect([await round(), steps]).toEqual([3, []])
  await dead.replica.leader().trim(1)
  expect(await round()).toBe(5)
})
