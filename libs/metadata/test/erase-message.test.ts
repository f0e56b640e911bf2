import { expect, test } from '@jest/globals'
import {
  DEFAULT_SETTINGS,
  ERASED_MESSAGES_MAX,
  ERASED_RUNS_MAX,
  erasedOf,
  MetadataState,
} from '@sluice/metadata'
import * as fc from 'fast-check'

function withTopic() {
  const state = new MetadataState()
  const brokers = [1, 2].map((id) => ({ id, host: 'h', port: 7000 + id, uuid: '' }))
  state.apply(1, { kind: 'bootstrap', at: 1, clusterId: 'c', brokers, settings: DEFAULT_SETTINGS })
  state.apply(2, { kind: 'create-topic', at: 1, topic: 'dead', partitions: 1, replicationFactor: 1 })
  const { groupId } = state.partition('dead', 1)!
  const erase = (offset: number, logStart = 0) =>
    state.apply(state.version + 1, { kind: 'erase-message', at: 1, groupId, offset, logStart }).result
  const eraseAll = (offsets: readonly number[], logStart = 0) =>
    state.apply(state.version + 1, { kind: 'erase-messages', at: 1, groupId, offsets, logStart }).result
  return { state, groupId, erase, eraseAll }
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

const range = (from: number, to: number) => Array.from({ length: Math.max(to - from, 0) }, (_, i) => from + i)

test('runs hold exactly the erased offsets, including those that were listed before, and survive a snapshot', async () => {
  const offset = fc.nat(200)
  const offsets = fc.oneof(
    fc.array(offset),
    fc.tuple(offset, offset).map(([from, to]) => range(from, to)),
  )
  await fc.assert(
    fc.property(fc.array(offsets, { minLength: 1 }), offset, offset, (steps, from, to) => {
      const { state, erase, eraseAll } = withTopic()
      erase(3)
      for (const step of steps) eraseAll(step)
      erase(77)
      const all = new Set([3, 77, ...steps.flat()])
      const erased = erasedOf(MetadataState.fromJSON(state.toJSON()).partition('dead', 1)!)
      const within = range(from, to).filter((one) => all.has(one))
      expect(range(0, 300).filter((one) => erased.has(one))).toEqual([...all].sort((a, b) => a - b))
      expect([erased.within(from, to), erased.count(from, to), erased.count(0)]).toEqual([
        within,
        within.length,
        all.size,
      ])
      expect([erased.firstKept(from), erased.lastKept(to)]).toEqual([
        range(from, 300).find((one) => !all.has(one)),
        range(-1, to).findLast((one) => !all.has(one)),
      ])
    }),
    { seed: 24 },
  )
})

test('the number of runs is bounded, and depends on the messages that are left', () => {
  const { state, eraseAll } = withTopic()
  const scattered = range(0, ERASED_RUNS_MAX).map((n) => 64 * n + 1)
  expect(eraseAll(scattered)).toEqual({})
  expect(eraseAll([2 ** 40])).toMatchObject({ error: { code: 'INVALID_REQUEST' } })
  const start = 64 * ERASED_RUNS_MAX
  expect(eraseAll(range(start + 1, start + 6400).reverse(), start)).toEqual({})
  expect(state.partition('dead', 1)!.erasedRuns).toEqual([
    [start, start + 32, 2 ** 32 - 2],
    [start + 32, start + 6400, 2 ** 32 - 1],
  ])
})

test('either a discard or a redrive claims a dead letter, also after the log start has passed it', () => {
  const { state, groupId, eraseAll } = withTopic()
  const claim = (isDiscard: boolean, offsets: readonly number[]) =>
    state.apply(state.version + 1, { kind: 'claim-letters', at: 1, groupId, offsets, logStart: 0, isDiscard })
      .result
  expect(claim(true, [1])).toEqual({ lost: [], contested: [] })
  expect(claim(false, [1, 2, 3])).toEqual({ lost: [1], contested: [] })
  eraseAll([2])
  expect([claim(true, [1, 2, 3, 4]), claim(false, [2, 3, 4])]).toEqual([
    { lost: [2, 3], contested: [] },
    { lost: [4], contested: [] },
  ])
  eraseAll([], 100)
  expect(state.partition('dead', 1)).toMatchObject({ erasedRuns: [], claims: { from: 100, runs: [] } })
  expect([claim(true, [3]), claim(false, [4])]).toEqual([
    { lost: [3], contested: [] },
    { lost: [4], contested: [] },
  ])
})

test('redrives either republish or requeue a dead letter', () => {
  const { state, groupId } = withTopic()
  const fields = { kind: 'claim-letters', at: 1, groupId, logStart: 0, isDiscard: false } as const
  const claim = (offsets: readonly number[], purpose = {}) =>
    state.apply(state.version + 1, { ...fields, offsets, ...purpose }).result
  expect(claim([1])).toEqual({ lost: [], contested: [] })
  expect(claim([1, 2], { isRequeue: true })).toEqual({ lost: [], contested: [1] })
  expect(claim([1, 2, 3])).toEqual({ lost: [], contested: [2] })
  expect(claim([1, 2, 3], { isRequeue: true })).toEqual({ lost: [], contested: [1, 3] })
})
