import { expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, ERASED_MESSAGES_MAX, MetadataState } from '@sluice/metadata'

test('a partition has a bounded number of erased offsets, and forgets those before its start', () => {
  const state = new MetadataState()
  const brokers = [{ id: 1, host: 'h', port: 7001, uuid: '' }]
  state.apply(1, { kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  state.apply(2, { kind: 'create-topic', at: 1, topic: 'dead', partitions: 1 })
  const { groupId } = state.partition('dead', 1)!
  const erase = (offset: number, logStart = 0) =>
    state.apply(state.version + 1, { kind: 'erase-message', at: 1, groupId, offset, logStart }).result
  for (let offset = 1; offset <= ERASED_MESSAGES_MAX; offset++) erase(offset)
  expect(erase(1)).toEqual({})
  expect(erase(5000)).toMatchObject({ error: { code: 'INVALID_REQUEST' } })
  expect(erase(5000, ERASED_MESSAGES_MAX)).toEqual({})
  expect(state.partition('dead', 1)!.erased).toEqual([ERASED_MESSAGES_MAX, 5000])
})
