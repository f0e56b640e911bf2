import assert from 'node:assert/strict'
import {
  encodeRecordBatch,
  type KeyOutcome,
  locateDedupEntries,
  packedDedupEntries,
  withDedupEntries,
} from '@sluice/domain'
import { describe, expect, test } from '@jest/globals'
import { DuplicateBudget } from '../src/dedup/duplicate-budget.js'
import { DUPLICATE_WINDOW_CALLS, DuplicateWindow } from '../src/dedup/duplicate-window.js'

const id = (n: number): string => n.toString(16).padStart(32, '0')
const stored = (baseOffset: number): KeyOutcome => ({ kind: 'stored', baseOffset, at: 1 })

/** A seeded generator of numbers in [0, 1). */
function randomOf(seed: number): () => number {
  let state = seed
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    return state / 0x1_0000_0000
  }
}

test('the newest ids are kept up to the limit, and adding one again renews it', () => {
  const window = new DuplicateWindow()
  for (let n = 0; n < DUPLICATE_WINDOW_CALLS; n++) window.add(id(n), stored(n))
  expect(window.get(id(0))).toEqual(stored(0))
  window.add(id(1), stored(7))
  window.add(id(-1 + DUPLICATE_WINDOW_CALLS + 1), stored(8))
  expect(window.get(id(0))).toBeUndefined()
  expect(window.get(id(1))).toEqual(stored(7))
  for (let n = 1; n < 20_000; n++) window.add(id(DUPLICATE_WINDOW_CALLS + n), stored(n))
  expect(window.get(id(1))).toEqual(stored(7))
  expect(window.get(id(10_000))).toBeUndefined()
  expect(window.get(id(30_000))).toEqual(stored(30_000))
})

test('ids that are added as bytes are found by their hex digits', () => {
  const entries = [0, 1, 2].map((first) => ({
    id: `f${first}0123456789abcdef0123456789abcd`,
    at: 2 ** 41 + first,
    first,
    count: 1,
  }))
  const records = entries.map(() => ({ timestamp: 1, key: null, value: null, headers: [] }))
  const packed = packedDedupEntries(encodeRecordBatch({ records: withDedupEntries(records, entries) }))!
  const window = new DuplicateWindow()
  window.addPacked(packed, locateDedupEntries(packed, records.length), 2 ** 40)
  window.checkConsistency()
  expect(entries.map((entry) => window.get(entry.id))).toEqual(
    entries.map(({ at, first }) => ({ kind: 'stored', baseOffset: 2 ** 40 + first, at })),
  )
})

test('ids expire after ten minutes, and newer ones stay', () => {
  const window = new DuplicateWindow()
  window.add(id(1), { kind: 'fenced' })
  for (let minute = 1; minute < 10; minute++) window.grow()
  window.add(id(2), stored(2))
  expect(window.get(id(1))).toEqual({ kind: 'fenced' })
  window.grow()
  expect(window.get(id(1))).toBeUndefined()
  expect(window.get(id(2))).toEqual(stored(2))
  for (let minute = 1; minute <= 10; minute++) window.grow()
  expect(window.get(id(2))).toBeUndefined()
})

test.each([1, 2, 3])('the window behaves like a plain list (seed %i)', (seed) => {
  const random = randomOf(seed)
  const budget = new DuplicateBudget(400)
  const window = new DuplicateWindow(budget)
  let list: { readonly id: string; readonly known: KeyOutcome; age: number }[] = []
  for (let step = 0; step < 20_000; step++) {
    const one = id(Math.trunc(random() * 700))
    if (random() < 0.02) {
      window.grow()
      for (const entry of list) entry.age++
      list = list.filter(({ age }) => age < 10)
    } else if (random() < 0.5) {
      const known = random() < 0.2 ? ({ kind: 'fenced' } as const) : stored(step)
      if (list.length === 400) list = list.slice(200)
      window.add(one, known)
      list.push({ id: one, known, age: 0 })
    }
    assert.deepEqual(window.get(one), list.findLast((entry) => entry.id === one)?.known)
    assert.equal(window.size, list.length)
  }
  expect(budget.taken).toBe(list.length)
})

describe('many partitions', () => {
  test('share one bound: the one with the most ids forgets its older half', () => {
    const budget = new DuplicateBudget(1000)
    const [quiet, busy] = [new DuplicateWindow(budget), new DuplicateWindow(budget)]
    for (let n = 0; n < 100; n++) quiet.add(id(n), stored(n))
    for (let n = 0; n < 5000; n++) busy.add(id(n), stored(n))
    expect(quiet.size).toBe(100)
    expect(busy.size).toBeGreaterThanOrEqual(450)
    expect(budget.taken).toBe(quiet.size + busy.size)
    expect(budget.taken).toBeLessThanOrEqual(1000)
    expect(busy.get(id(4600))).toEqual(stored(4600))
  })

  test('one that is closed leaves its room to others', () => {
    const budget = new DuplicateBudget(10)
    const [first, second] = [new DuplicateWindow(budget), new DuplicateWindow(budget)]
    for (let n = 0; n < 10; n++) first.add(id(n), stored(n))
    first.close()
    expect(budget.taken).toBe(0)
    for (let n = 0; n < 10; n++) second.add(id(n), stored(n))
    expect(second.get(id(0))).toEqual(stored(0))
  })
})
