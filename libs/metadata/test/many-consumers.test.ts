import { expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, type MetadataCommand, MetadataState } from '@sluice/metadata'

test('a partition is removed from a topic with more consumers than a function can have arguments', () => {
  const state = new MetadataState()
  const apply = (command: MetadataCommand) => state.apply(state.version + 1, command).result
  const [at, topic] = [1, 'orders']
  const brokers = [{ id: 1, host: '127.0.0.1', port: 7001, uuid: '' }]
  apply({ kind: 'bootstrap', at, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  apply({ kind: 'create-topic', at, topic, partitions: 1 })
  apply({ kind: 'add-partition', at, topic })
  apply({ kind: 'close-partition', at, topic })
  for (let count = 0; count < 150_000; count++)
    apply({ kind: 'register-consumer', at, topic, start: 'earliest', ack: 'auto' })
  const { groupId } = state.partition(topic, 2)!
  expect(apply({ kind: 'remove-partition', at, groupId, reason: 'expired' })).toEqual({ removed: true })
})
