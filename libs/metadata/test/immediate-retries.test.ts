import { expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, MetadataState, parseMetadataCommand } from '../src/index.js'

const RETRY = { delayMs: 0, growth: 'fixed', delayMsMax: 3_600_000, jitter: false }
const LEASES = { leaseMs: 1000, deliveriesMax: 5, deadLetterTopic: 'mail.dead', retry: RETRY }

test('a group that was prepared before the raise to level 12 gets the default retries with its name', () => {
  const state = new MetadataState()
  const apply = (kind: string, fields: object) =>
    state.apply(state.version + 1, parseMetadataCommand({ v: 1, kind, at: 1, ...fields }))
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  const settings = { ...DEFAULT_SETTINGS, replicationFactor: 1, featureLevel: 11 }
  apply('bootstrap', { clusterId: 'c', brokers, settings })
  apply('create-topic', { topic: 'mail', partitions: 1 })
  apply('register-consumer', {
    topic: 'mail',
    start: 'earliest',
    ack: 'each',
    leases: LEASES,
    isEphemeral: true,
  })
  apply('raise-held-level', { level: 12 })
  apply('name-consumer', { id: 1, topic: 'mail', groupName: 'g' })
  expect(state.consumerOfGroup('mail', 'g')!.leases).toEqual({
    ...LEASES,
    deliveriesMax: 10,
    retry: { ...RETRY, delayMs: 1000, growth: 'exponential', jitter: true },
  })
})
