import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import {
  DEFAULT_SETTINGS,
  FEATURES,
  type MetadataCommand,
  MetadataState,
  RUNNING_LEVELS,
} from '@sluice/metadata'
import { pino } from 'pino'
import { PartitionCloser } from '../../src/placement/partition-closer.js'
import { batchOf, LIMITS, requestId, SingleReplica } from '../single-replica.js'

const GRACE_MS = 5000

let one: SingleReplica
let clock: ManualClock
let metadata: MetadataState
let closer: PartitionCloser
let failedOffsets: () => Promise<readonly number[]>

function propose(command: MetadataCommand): Record<string, unknown> {
  return metadata.apply(metadata.version + 1, command).result
}

/** The second partition of `orders`, on the only broker, at the feature level that removes consumed partitions. */
beforeEach(async () => {
  clock = new ManualClock()
  metadata = new MetadataState()
  const at = clock.now()
  const brokers = [{ id: 1, host: 'h', port: 7001, uuid: '' }]
  const settings = { ...DEFAULT_SETTINGS, replicationFactor: 1, featureLevel: RUNNING_LEVELS.min }
  propose({ kind: 'bootstrap', at, clusterId: 'c', brokers, settings })
  propose({ kind: 'create-topic', at, topic: 'orders', partitions: 1 })
  propose({ kind: 'add-partition', at, topic: 'orders' })
  const partition = metadata.partition('orders', 2)!
  one = await SingleReplica.start(LIMITS, partition)
  failedOffsets = () => Promise.resolve([])
  closer = new PartitionCloser({
    refresh: () => Promise.resolve(),
    failedOffsets: () => failedOffsets(),
    state: () => metadata,
    replica: (groupId) => (groupId === partition.groupId ? one.replica : undefined),
    propose: (command) => {
      propose(command)
      return Promise.resolve()
    },
    clock,
    graceMs: GRACE_MS,
    logger: pino({ level: 'silent' }),
  })
})
afterEach(() => one.destroy())

const isThere = (): boolean => metadata.partition('orders', 2) !== undefined

async function rounds(): Promise<void> {
  await closer.round()
  clock.advance(GRACE_MS)
  await closer.round()
}

test('from the next feature level, a consumed closing partition stays until it is empty', async () => {
  const command = { at: clock.now(), topic: 'orders' }
  propose({
    kind: 'update-broker',
    at: clock.now(),
    id: 1,
    host: 'h',
    port: 7001,
    uuid: '',
    features: FEATURES,
  })
  propose({ kind: 'raise-feature-level', at: clock.now(), level: FEATURES.max })
  propose({ kind: 'register-consumer', ...command, start: 'earliest', ack: 'auto' })
  await one.replica.leader().appends.produce(batchOf(['a']))
  await seek(1)
  propose({ kind: 'close-partition', ...command })
  await rounds()
  expect(isThere()).toBe(true)
  await one.replica.leader().trim(1)
  await rounds()
  expect(isThere()).toBe(false)
})

test('a closing partition of a work queue stays until it is empty', async () => {
  const command = { at: clock.now(), topic: 'orders' }
  propose({ kind: 'alter-topic', ...command, settings: { retentionAckedMs: 1 } })
  const consumerId = Number(
    propose({ kind: 'register-consumer', ...command, start: 'earliest', ack: 'auto' })['consumerId'],
  )
  await one.replica.leader().appends.produce(batchOf(['a']))
  await one.replica.leader().updateConsumer({
    kind: 'set',
    consumerId,
    requestId: requestId(1),
    offset: 1,
    forwardOnly: true,
  })
  propose({ kind: 'close-partition', ...command })
  await rounds()
  expect(isThere()).toBe(true)
  await one.replica.leader().trim(1)
  await rounds()
  expect(isThere()).toBe(false)
})

test('a closing partition rejects messages, and is removed a grace period after it is consumed', async () => {
  const consumerId = Number(
    propose({ kind: 'register-consumer', at: clock.now(), topic: 'orders', start: 'earliest', ack: 'auto' })[
      'consumerId'
    ],
  )
  await one.replica.leader().appends.produce(batchOf(['a']))
  await rounds()
  expect(isThere()).toBe(true)
  propose({ kind: 'close-partition', at: clock.now(), topic: 'orders' })
  await rounds()
  expect(isThere()).toBe(true)
  await expect(one.replica.leader().appends.produce(batchOf(['b']))).rejects.toMatchObject({ outcome: 'no' })
  await one.replica.leader().updateConsumer({
    kind: 'set',
    consumerId,
    requestId: requestId(1),
    offset: 1,
    forwardOnly: true,
  })
  await closer.round()
  clock.advance(GRACE_MS - 1)
  await closer.round()
  expect(isThere()).toBe(true)
  clock.advance(1)
  await one.flushed()
  await eventually(async () => {
    await closer.round()
    expect(isThere()).toBe(false)
  })
})

test('a closing partition with messages stays while it has no consumer', async () => {
  await one.replica.leader().appends.produce(batchOf(['a']))
  propose({ kind: 'close-partition', at: clock.now(), topic: 'orders' })
  await rounds()
  expect(isThere()).toBe(true)
  await one.replica.leader().trim(1)
  await rounds()
  expect(isThere()).toBe(false)
})

test('dead consumers that keep a closing partition are reported until they are deleted', async () => {
  const command = { at: clock.now(), topic: 'orders' }
  for (let i = 0; i < 2; i++)
    propose({ kind: 'register-consumer', ...command, start: 'earliest', ack: 'auto' })
  await one.replica.leader().appends.produce(batchOf(['a']))
  propose({ kind: 'close-partition', ...command })
  propose({ kind: 'mark', at: clock.now(), marks: [{ type: 'consumer', id: 2, status: 'dead', reason: '' }] })
  await rounds()
  expect(closer.blocks).toEqual([{ groupId: one.replica.info.groupId, count: 1, consumerId: 2 }])
  propose({ kind: 'deregister', ...command, actor: 'consumer', id: 2 })
  await rounds()
  expect(closer.blocks).toEqual([])
})

const seek = (offset: number) =>
  one.replica.leader().updateConsumer({
    kind: 'set',
    consumerId: 1,
    requestId: requestId(offset + 1),
    offset,
    forwardOnly: false,
  })

test.each([
  ['a job has a dead letter', () => Promise.resolve([0])],
  ['the dead letters cannot be read', () => Promise.reject(new Error('no quorum'))],
  ['a job is reopened during the check', () => seek(0).then(() => [])],
])('a consumed closing partition stays if %s', async (_, read) => {
  const command = { at: clock.now(), topic: 'orders' }
  propose({ kind: 'register-consumer', ...command, start: 'earliest', ack: 'auto' })
  await one.replica.leader().appends.produce(batchOf(['a']))
  await seek(1)
  propose({ kind: 'close-partition', ...command })
  failedOffsets = read
  await rounds()
  expect(isThere()).toBe(true)
})

test('a seek during the check delays the removal until the next check', async () => {
  const command = { at: clock.now(), topic: 'orders' }
  propose({ kind: 'register-consumer', ...command, start: 'earliest', ack: 'auto' })
  await one.replica.leader().appends.produce(batchOf(['a']))
  await seek(1)
  propose({ kind: 'close-partition', ...command })
  failedOffsets = () => {
    failedOffsets = () => Promise.resolve([])
    propose({ kind: 'note-closing-seek', ...command })
    return failedOffsets()
  }
  await rounds()
  expect(isThere()).toBe(true)
  await rounds()
  expect(isThere()).toBe(false)
})
