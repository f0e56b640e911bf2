import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { newLeaseTerms } from '@sluice/contracts'
import {
  BrokerError,
  DEAD_LETTER_HEADERS,
  decodeRecords,
  encodeRecordBatch,
  encodeSparseBatch,
  ORIGIN_HEADER,
  stampBatch,
  toOffset,
  toTopicName,
} from '@sluice/domain'
import { ManualClock } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, type MetadataCommand, MetadataState } from '@sluice/metadata'
import { pino } from 'pino'
import { AckedRetention } from '../../src/retention/acked-retention.js'
import { DeadLetterIndex } from '../../src/dead-letters/dead-letter-index.js'
import { batchOf, LIMITS, requestId, SingleReplica } from '../single-replica.js'

const PERIOD_MS = 60_000
const COUNT = 10
const topic = toTopicName('jobs')
const at = 1
const EXPIRED = { [DEAD_LETTER_HEADERS.error]: 'expired', [DEAD_LETTER_HEADERS.expiredAt]: '2030-01-01' }

let jobs: SingleReplica
let dead: SingleReplica
let clock: ManualClock
let state: MetadataState
let retention: AckedRetention
let letters: DeadLetterIndex
let kafkaOffset: number | undefined
let requestCount = 0
/** Each runs once, before the next request of its kind. */
let hooks: Map<'refresh' | 'offsets' | 'read' | 'kafka', () => unknown>

const propose = (command: MetadataCommand): Record<string, unknown> =>
  state.apply(state.version + 1, command).result
const unavailable = (): Promise<never> => Promise.reject(new BrokerError('NO_QUORUM', 'no leader'))

beforeEach(async () => {
  clock = new ManualClock()
  state = new MetadataState()
  hooks = new Map()
  kafkaOffset = undefined
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  propose({
    kind: 'bootstrap',
    at,
    clusterId: 'c',
    brokers,
    settings: { ...DEFAULT_SETTINGS, replicationFactor: 1 },
  })
  propose({ kind: 'create-topic', at, topic, partitions: 1, settings: { retentionAckedMs: 1 } })
  propose({ kind: 'create-topic', at, topic: 'failed', partitions: 1 })
  jobs = await SingleReplica.start(LIMITS, state.partition(topic, 1))
  dead = await SingleReplica.start(LIMITS, state.partition('failed', 1))
  await jobs.replica.leader().appends.produce(batchOf(Array<string>(COUNT).fill('job')))
  retention = open()
})
afterEach(() => Promise.all([jobs.destroy(), dead.destroy()]))

function open(lettersMax = 1000): AckedRetention {
  const hook = async (name: Parameters<typeof hooks.get>[0]): Promise<void> => {
    const run = hooks.get(name)
    hooks.delete(name)
    await run?.()
  }
  const { groupId } = jobs.info
  const source = { state, refresh: () => hook('refresh') }
  letters = new DeadLetterIndex({
    lettersMax,
    source,
    clock,
    client: {
      position: () => hook('offsets').then(() => dead.fetches.offsets(0)),
      read: (_groupId, request) => hook('read').then(() => dead.fetches.read({ ...request, messagesMax: 1 })),
    },
  })
  return new AckedRetention({
    replicas: new Map([[groupId, jobs.replica]]),
    source,
    letters,
    readBatches: (...range) => jobs.stores.batches.read(...range),
    batchAt: (...position) => jobs.stores.batches.batchAt(...position),
    kafkaOffsets: async () => {
      await hook('kafka')
      return new Map(kafkaOffset === undefined ? [] : [[groupId, { offset: kafkaOffset, group: 'etl' }]])
    },
    periodMsMin: PERIOD_MS,
    clock,
    logger: pino({ level: 'silent' }),
  })
}

function register(groupName?: string): number {
  const leases = newLeaseTerms(topic, { deadLetterTopic: toTopicName('failed') }, DEFAULT_SETTINGS)
  const id = Number(
    propose({ kind: 'register-consumer', at, topic, start: 'earliest', ack: 'each', leases })['consumerId'],
  )
  if (groupName !== undefined) propose({ kind: 'name-consumer', at, id, topic, groupName })
  return id
}

/** Leases messages, and returns what identifies them in an ack or a nack. */
async function lease(consumerId: number, from: number, to: number) {
  const range = { requestId: requestId(++requestCount), from, to }
  await jobs.replica
    .leader()
    .updateConsumer({ kind: 'lease', consumerId, ...range, attempt: 1, at, until: at + 1 })
  return { consumerId, messages: [range] }
}

async function finish(consumerId: number, from = 0, to = COUNT): Promise<number> {
  await jobs.replica.leader().updateConsumer({ kind: 'acknowledge', ...(await lease(consumerId, from, to)) })
  return consumerId
}

async function storeLetter(
  consumerId: number,
  offset: number,
  originHeader = ORIGIN_HEADER,
  more = {},
): Promise<void> {
  const headers = Object.entries({
    [originHeader]: 'jobs.1',
    [DEAD_LETTER_HEADERS.offset]: offset,
    [DEAD_LETTER_HEADERS.consumer]: consumerId,
    ...more,
  }).map(([key, value]) => ({ key, value: Buffer.from(String(value)) }))
  await dead.replica
    .leader()
    .appends.produce(encodeRecordBatch({ records: [{ timestamp: at, key: null, value: null, headers }] }))
}

/** Runs a round after `ms`, and returns the log start. */
async function round(ms = 0): Promise<number> {
  clock.advance(ms)
  await retention.enforce(new AbortController().signal)
  return jobs.replica.logStart
}

async function period(): Promise<number> {
  await round()
  return round(PERIOD_MS)
}

/** Runs a round on flushed batches, and returns the offsets of the messages that are left. */
async function left(ms = 0): Promise<readonly number[]> {
  await jobs.flushed()
  const logStart = await round(ms)
  await jobs.flushed()
  const batches = await jobs.stores.batches.read(jobs.info.groupId, logStart, 1024 * 1024)
  return batches
    .flatMap((batch) => decodeRecords(batch))
    .flatMap(({ offset }) => (offset < logStart ? [] : offset))
}

const holders = (): string[] => retention.holds.map(({ holder }) => holder)

test('a message is kept for the longer of the two periods, which a new leader continues', async () => {
  const mail = await finish(register('mail'), 0, 4)
  expect([await round(), await round(PERIOD_MS - 1), await round(1)]).toEqual([0, 0, 4])
  await finish(mail, 4, 6)
  propose({ kind: 'alter-topic', at, topic, settings: { retentionAckedMs: 2 * PERIOD_MS } })
  expect(await period()).toBe(4)
  const starts = []
  for (const ms of [PERIOD_MS / 2, PERIOD_MS / 2 - 1, 1]) {
    await jobs.flushed()
    await jobs.close()
    await jobs.open()
    retention = open()
    starts.push(await round(ms))
  }
  expect(starts).toEqual([4, 4, 6])
})

test("a job that is retried and finished before a new leader's first round gets a new period", async () => {
  const mail = await finish(register('mail'))
  await round()
  clock.advance(PERIOD_MS)
  await jobs.flushed()
  await jobs.close()
  await jobs.open()
  retention = open()
  await jobs.replica.leader().updateConsumer({ kind: 'redrive', consumerId: mail, offset: 3 })
  await finish(mail, 3, 4)
  expect([await round(), await round(PERIOD_MS)]).toEqual([3, COUNT])
})

test('leased, nacked and parked messages are kept', async () => {
  const mail = await finish(register('mail'), 0, 1)
  await finish(register('audit'))
  const unfinished = [await lease(mail, 1, 2), await lease(mail, 2, 3), await lease(mail, 3, 4)] as const
  await jobs.replica.leader().updateConsumer({ kind: 'nack', until: at + 1, error: 'busy', ...unfinished[1] })
  await jobs.replica.leader().updateConsumer({ kind: 'park', ...unfinished[2] })
  await finish(mail, 4)
  for (const [i, message] of unfinished.entries()) {
    expect([await period(), holders()]).toEqual([i + 1, i < 2 ? ['group mail'] : []])
    await jobs.replica.leader().updateConsumer({ kind: 'acknowledge', ...message })
  }
  expect([await period(), holders()]).toEqual([COUNT, []])
})

test('a consumer without a group holds messages while it is registered, but causes no deletion', async () => {
  const id = await finish(register(), 0, 3)
  expect([await period(), holders()]).toEqual([0, ['the lack of a consumer group']])
  await finish(register('mail'), 0, 8)
  const audit = await finish(register('audit'), 0, 6)
  expect([await period(), holders()]).toEqual([3, [`consumer ${id}`]])
  // While that consumer holds the oldest message, a round sends no request.
  hooks.set('kafka', unavailable)
  expect(await round()).toBe(3)
  hooks.clear()
  for (const one of [id, audit]) propose({ kind: 'deregister', at, actor: 'consumer', id: one, topic })
  expect([await round(), await round(PERIOD_MS)]).toEqual([6, 8])
})

test('the last of very many consumers without a group holds messages too', async () => {
  await finish(register('mail'))
  await Promise.all(Array.from({ length: 1000 }, () => finish(register())))
  await finish(register(), 0, 3)
  expect(await period()).toBe(3)
})

test('Kafka groups hold messages, also when their offsets are unknown or out of range', async () => {
  await finish(register('mail'))
  kafkaOffset = COUNT + 1
  expect(await period()).toBe(0)
  kafkaOffset = 5
  await round()
  hooks.set('kafka', unavailable)
  await expect(round(PERIOD_MS)).rejects.toThrow('no leader')
  hooks.set('offsets', () => (kafkaOffset = 2))
  expect([await round(), holders()]).toEqual([2, ['Kafka group etl']])
})

test('a dead letter holds its original until it is erased or deleted, also in a former dead-letter topic', async () => {
  const mail = await finish(register('mail'))
  await finish(register('audit'))
  for (const offset of [6, 4, 8, 0]) await storeLetter(mail, offset)
  await storeLetter(mail, 2, DEAD_LETTER_HEADERS.partition)
  await jobs.replica.leader().trim(1)
  propose({ kind: 'alter-consumer', at, topic, id: mail, change: { deadLetterTopic: toTopicName('other') } })
  expect([await period(), await period(), holders()]).toEqual([4, 4, []])
  expect(await left()).toEqual([4, 6, 8])
  propose({ kind: 'erase-message', at, groupId: dead.info.groupId, offset: 1, logStart: 0 })
  expect(await round()).toBe(6)
  await dead.replica.leader().trim(1)
  expect(await round()).toBe(8)
  propose({ kind: 'deregister', at, actor: 'consumer', id: mail, topic })
  expect(await round()).toBe(COUNT)
})

test('a dead letter stops holding its original once work-queue retention has deleted it', async () => {
  propose({ kind: 'alter-topic', at, topic: 'failed', settings: { retentionAckedMs: 1 } })
  const mail = await finish(register('mail'))
  for (const offset of [6, 4]) await storeLetter(mail, offset)
  expect(await period()).toBe(4)
  const gap = encodeSparseBatch({ records: [], offsetCount: 1, maxTimestamp: at })
  stampBatch(gap, toOffset(1), dead.replica.term)
  await dead.flushed()
  await dead.replica.leader().compact(gap)
  await dead.flushed()
  for (let minute = 0; minute < 11; minute++) await round(60_000)
  expect(await round()).toBe(6)
})

test('finished messages are deleted around a blocked key, and between dead letters once one is gone', async () => {
  const mail = await finish(register('mail'), 0, 1)
  const leader = jobs.replica.leader()
  const parked = { requestId: requestId(++requestCount), from: 1, to: 2 }
  await leader.updateConsumer({
    kind: 'lease',
    consumerId: mail,
    ...parked,
    attempt: 1,
    at,
    until: at + 1,
    key: 7,
  })
  await leader.updateConsumer({ kind: 'park', consumerId: mail, messages: [parked] })
  await leader.updateConsumer({ kind: 'set-aside', consumerId: mail, from: 2, to: 3, key: 7 })
  await finish(mail, 3)
  for (const offset of [5, 1, 7]) await storeLetter(mail, offset)
  await round()
  expect(await left(PERIOD_MS)).toEqual([1, 2, 5, 7])
  await dead.replica.leader().trim(1)
  await leader.appends.produce(batchOf(['new']))
  expect(await left(PERIOD_MS)).toEqual([1, 2, 7, COUNT])
})

test('nothing is deleted until all dead letters have been read', async () => {
  const mail = await finish(register('mail'))
  await Promise.all(Array.from({ length: 70 }, () => storeLetter(mail, 9)))
  await storeLetter(mail, 3)
  hooks.set('offsets', unavailable)
  expect([await period(), holders()]).toEqual([0, ['unchecked dead letters (no leader)']])
  expect([await round(), await round()]).toEqual([0, 3])
})

test('a message that is redriven and fails again during a round is kept', async () => {
  const mail = await finish(register('mail'))
  await storeLetter(mail, 3)
  hooks.set('offsets', async () => {
    await jobs.replica.leader().updateConsumer({ kind: 'redrive', consumerId: mail, offset: 3 })
    await dead.replica.leader().trim(1)
    hooks.set('refresh', async () => {
      await storeLetter(mail, 3)
      await finish(mail, 3, 4)
    })
  })
  expect([await period(), await period()]).toEqual([3, 3])
})

test('a dead letter that a redrive moves to the end during a round still holds its original', async () => {
  const mail = await finish(register('mail'))
  for (const offset of [3, 7]) await storeLetter(mail, offset)
  hooks.set('read', async () => {
    await storeLetter(mail, 3)
    await dead.replica.leader().trim(1)
  })
  expect([await period(), await round()]).toEqual([0, 3])
})

test('a seek, the removal of the setting and a new group win against a round in progress', async () => {
  const consumerId = await finish(register('mail'))
  hooks.set('offsets', () =>
    jobs.replica.leader().updateConsumer({
      kind: 'set',
      consumerId,
      requestId: requestId(0),
      offset: 2,
      forwardOnly: false,
    }),
  )
  expect(await period()).toBe(2)
  await finish(consumerId, 2)
  hooks.set('offsets', () =>
    propose({ kind: 'alter-topic', at, topic, settings: { retentionAckedMs: null } }),
  )
  expect(await period()).toBe(2)
  propose({ kind: 'alter-topic', at, topic, settings: { retentionAckedMs: 1 } })
  hooks.set('offsets', () => hooks.set('refresh', () => register('audit')))
  expect([await period(), holders()]).toEqual([2, ['group audit']])
})

test('an open transaction holds its own messages, and the originals of the dead letters that it hides', async () => {
  const start = { producerId: 5n, epoch: 0, number: 1, transactionalId: 'id', startedAt: at, timeoutMs: 1000 }
  for (const { replica } of [jobs, dead]) {
    await replica.leader().stepTransaction({ kind: 'begin', transaction: start })
    await replica.leader().appends.produce(batchOf(['open'], { sequence: 0 }), 'quorum', {
      firstSequence: 0,
      transactionalId: 'id',
    })
  }
  const mail = await finish(register('mail'), 0, COUNT + 1)
  await storeLetter(mail, 3)
  expect([await period(), holders()]).toEqual([0, [expect.stringContaining('an open transaction')]])
  await dead.replica.leader().stepTransaction({ kind: 'abort', transaction: start })
  expect(await period()).toBe(3)
  await dead.replica.leader().trim(2)
  expect(await period()).toBe(COUNT)
})

test('an expired job keeps no message, even if there are too many to index', async () => {
  retention = open(5)
  const mail = await finish(register('mail'))
  await storeLetter(mail, 3, ORIGIN_HEADER, { [DEAD_LETTER_HEADERS.error]: 'expired' })
  await storeLetter(mail, 0, ORIGIN_HEADER, EXPIRED)
  await letters.update(state.topic('failed')!)
  for (const offset of [1, 2, 4, 5, 6]) await storeLetter(mail, offset, ORIGIN_HEADER, EXPIRED)
  await storeLetter(mail, 7)
  await round()
  expect([await left(PERIOD_MS), holders()]).toEqual([[3, 7], []])
  // Other users of the index must not take the expired jobs for discarded.
  await expect(letters.update(state.topic('failed')!)).rejects.toThrow('has more than 5 messages')
  await dead.replica.leader().trim(5)
  const found = letters.lettersOf(await letters.update(state.topic('failed')!), jobs.info)
  expect(Array.from(found, ({ originalOffset }) => originalOffset)).toEqual([5, 6, 7])
})

test('too many failures to index keep every message', async () => {
  retention = open(2)
  const mail = await finish(register('mail'))
  for (const offset of [5, 6, 7]) await storeLetter(mail, offset)
  expect([await period(), holders()]).toEqual([0, [expect.stringContaining('has more than 2 messages')]])
})

test('an update of the index that a deletion overtakes fails as retriable, and the next one succeeds', async () => {
  await dead.replica.leader().appends.produce(batchOf(['first', 'second']))
  hooks.set('read', () => dead.replica.leader().trim(1))
  await expect(letters.update(state.topic('failed')!)).rejects.toMatchObject({ retriable: true })
  expect(await letters.update(state.topic('failed')!)).toMatchObject([{ from: 1, to: 2 }])
})
