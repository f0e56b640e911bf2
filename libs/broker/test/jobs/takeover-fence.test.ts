import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { newLeaseTerms } from '@sluice/contracts'
import { DEFAULT_SETTINGS, type MetadataCommand } from '@sluice/metadata'
import { JobTakeover } from '../../src/jobs/job-takeover.js'
import { INFO, SingleReplica } from '../single-replica.js'
import { ACK, JobQueue, LEASE_MS } from './job-queue.js'

const { topic } = INFO
const consumer = {
  kind: 'register-consumer',
  at: 1,
  topic,
  ack: 'each',
  autoOffsetReset: 'earliest',
  leases: newLeaseTerms(topic, {}, DEFAULT_SETTINGS),
} as const
const BEFORE = [
  {
    kind: 'bootstrap',
    at: 1,
    clusterId: 'fenced',
    brokers: [{ id: 1, host: '127.0.0.1', port: 1, uuid: 'one' }],
    settings: DEFAULT_SETTINGS,
  },
  { kind: 'create-topic', at: 1, topic, partitions: 1 },
  { ...consumer, start: 'earliest' },
  { kind: 'name-consumer', at: 1, id: 1, topic, groupName: 'workers' },
] as const
const TAKEOVER = [
  { ...consumer, start: 'group', predecessorId: 1 },
  { kind: 'pause-consumer', at: 1, id: 1, topic, isPaused: true },
] as const

let partition: SingleReplica
beforeEach(async () => {
  partition = await SingleReplica.start()
})
afterEach(() => partition.destroy())

function apply(commands: readonly MetadataCommand[]): void {
  const { state } = partition.metadata
  for (const command of commands)
    expect(state.apply(state.version + 1, command).result).not.toHaveProperty('code')
}

test.each([
  ['any', 0, 'a'],
  ['any', 0, ''],
  ['time', 1, 'a'],
  ['fair', 2, 'a'],
] as const)(
  'in %s order, a leader that knows %i of the 2 commands of a takeover of the jobs "%s" rejects leases and seeks until a resume',
  async (order, knownCount, keys) => {
    const old = new JobQueue(partition, order)
    apply(BEFORE)
    if (keys !== '') await old.publish(keys)
    const request = { consumerId: 2, predecessorId: 1, order, deliveriesMax: 2 }
    expect(await new JobTakeover(partition.replica.leader(), partition.reader, request).step()).toBe('done')
    await old.restart()
    await old.publish('b')
    apply(TAKEOVER.slice(0, knownCount))
    partition.metadata.refresh = () => Promise.resolve(TAKEOVER.slice(knownCount)).then(apply)
    await expect(old.lease()).rejects.toMatchObject({ code: 'MANAGER_UNAVAILABLE', outcome: 'no' })
    await expect(old.seek(0)).rejects.toMatchObject({ code: 'GROUP_MISMATCH' })
    expect(await old.leaseDead()).toEqual([])
    apply([{ ...TAKEOVER[1], isPaused: false }])
    expect(await old.lease()).toHaveLength(1)
  },
)

test.each([0, 2])(
  'a leader that knows %i of the 2 commands of a takeover rejects the expired leases of the copied jobs until a resume',
  async (knownCount) => {
    const old = new JobQueue(partition)
    apply(BEFORE)
    await old.publish('a')
    const messages = await old.lease()
    partition.clock.advance(LEASE_MS)
    expect([await takeOver(), await takeOver()]).toEqual(['copying', 'done'])
    await old.restart()
    apply(TAKEOVER.slice(0, knownCount))
    partition.metadata.refresh = () => Promise.resolve(TAKEOVER.slice(knownCount)).then(apply)
    const extension = { consumerId: 1, settlement: { kind: 'extend', forMs: LEASE_MS }, messages } as const
    expect((await partition.leases.extend(extension)).rejected).toMatchObject([{ from: 0, to: 1 }])
    for (const settlement of [extension.settlement, ACK, { kind: 'reject', error: '', stack: '' } as const])
      expect(await old.settle(settlement, messages)).toBe(false)
    expect(await old.states()).toBe('retrying')
    apply([{ ...TAKEOVER[1], isPaused: false }])
    expect(await old.settle(ACK, messages)).toBe(true)
  },
)

test('a takeover waits for a lease that a seek has ended, and lets a running job finish', async () => {
  const old = new JobQueue(partition)
  apply(BEFORE)
  await old.publish('a')
  const revoked = await old.lease()
  await old.seek(0)
  const running = await old.lease()
  apply(TAKEOVER)
  expect(await old.settle({ kind: 'extend', forMs: LEASE_MS }, running)).toBe(true)
  expect([await old.settle(ACK, running), await takeOver()]).toEqual([true, 'running'])
  await old.settle({ kind: 'release' }, revoked)
  expect(await takeOver()).toBe('copying')
})

function takeOver(): Promise<string> {
  const request = { consumerId: 2, predecessorId: 1, order: 'any', deliveriesMax: 2 } as const
  return new JobTakeover(partition.replica.leader(), partition.reader, request).step()
}
