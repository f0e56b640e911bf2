import { expect, test } from '@jest/globals'
import { DEFAULT_SETTINGS, ERASED_MESSAGES_MAX, MetadataState } from '@sluice/metadata'

function withTopic() {
  const state = new MetadataState()
  const brokers = [1, 2].map((id) => ({ id, host: 'h', port: 7000 + id, uuid: '' }))
  state.apply(1, { kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  state.apply(2, { kind: 'create-topic', at: 1, topic: 'dead', partitions: 1, replicationFactor: 1 })
  const { groupId } = state.partition('dead', 1)!
  const erase = (offset: number, logStart = 0) =>
    state.apply(state.version + 1, { kind: 'erase-message', at: 1, groupId, offset, logStart }).result
  return { state, groupId, erase }
}

test('a partition has a bounded number of erased offsets, and forgets those before its start', () => {
  const { state, erase } = withTopic()
  for (let offset = 1; offset <= ERASED_MESSAGES_MAX; offset++) erase(offset)
  expect(erase(1)).toEqual({})
  expect(erase(5000)).toMatchObject({ error: { code: 'INVALID_REQUEST' } })
  expect(erase(5000, ERASED_MESSAGES_MAX)).toEqual({})
  expect(state.partition('dead', 1)!.erased).toEqual([ERASED_MESSAGES_MAX, 5000])
})

test('erased offsets survive a move of the replicas, but not a forced recovery', () => {
  const { state, groupId, erase } = withTopic()
  erase(7)
  state.apply(4, { kind: 'move-replicas', at: 1, groupId, target: [1, 2] })
  state.apply(5, { kind: 'move-done', at: 1, groupId, moveId: 1 })
  expect(state.partition('dead', 1)).toMatchObject({ replicas: [1, 2], erased: [7] })
  const plan = { at: 1, planId: 'p' }
  state.apply(6, { kind: 'begin-recovery', ...plan, operator: 'o', lost: [], skipsIds: false, summary: '' })
  const partitions = [{ groupId, moveId: 9, replicas: [1], loss: '' }]
  state.apply(7, { kind: 'recover-partitions', ...plan, partitions })
  expect(state.partition('dead', 1)).not.toHaveProperty('erased')
})
