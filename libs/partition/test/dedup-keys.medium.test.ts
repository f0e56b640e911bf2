import { expect, test } from '@jest/globals'
import { DEDUP_KEYS_PER_PARTITION_MAX, DedupKeys, PACKED_DEDUP_KEY_BYTES } from '../src/index.js'

const hashOf = (n: number): string => (n + 1).toString(16).padStart(32, '0')

function add(keys: DedupKeys, n: number, { offset = n, appendedAt = 1000 } = {}): void {
  keys.add([{ id: hashOf(0), keyHash: hashOf(n), at: 7, first: 0, count: 1 }], offset, appendedAt)
}

test('a key counts until its window ends, and then for its next message', () => {
  const keys = new DedupKeys()
  add(keys, 1, { offset: 5, appendedAt: 1000 })
  expect(keys.find(hashOf(1), 999)).toEqual({ kind: 'stored', baseOffset: 5, at: 7 })
  expect(keys.find(hashOf(1), 1000)).toBeUndefined()
  add(keys, 1, { offset: 9, appendedAt: 2000 })
  keys.expire(1000)
  expect(keys.size).toBe(1)
  expect(keys.find(hashOf(1), 1000)).toMatchObject({ baseOffset: 9 })
})

test('an expiry stops at its limit, and the next one continues', () => {
  const keys = new DedupKeys()
  for (let n = 0; n < 10; n++) add(keys, n, { appendedAt: n })
  const steps = [1, 2].map(() => [keys.expire(7, undefined, 4), keys.size])
  expect(steps).toEqual([
    [false, 6],
    [true, 2],
  ])
})

test('a flush writes only what changed, and the deltas rebuild the keys', () => {
  const keys = new DedupKeys()
  for (let n = 0; n < 20; n++) add(keys, n, { appendedAt: n })
  const first = keys.drain()!
  expect(keys.drain()).toBeUndefined()
  keys.expire(9)
  add(keys, 20, { appendedAt: 20 })
  const second = keys.drain()!
  expect([second.added.length, second.keptFrom]).toEqual([PACKED_DEDUP_KEY_BYTES, 10])
  const loaded = new DedupKeys(Buffer.concat([first.added, second.added]))
  expect([9, 10, 20].map((n) => loaded.find(hashOf(n), 9))).toEqual([
    undefined,
    { kind: 'stored', baseOffset: 10, at: 7 },
    { kind: 'stored', baseOffset: 20, at: 7 },
  ])
  expect(loaded.drain()).toBeUndefined()
})

test('a follower at the bound drops its oldest key, which had expired on the leader', () => {
  const keys = new DedupKeys(new Uint8Array(DEDUP_KEYS_PER_PARTITION_MAX * PACKED_DEDUP_KEY_BYTES))
  add(keys, 1)
  expect(keys.size).toBe(DEDUP_KEYS_PER_PARTITION_MAX)
  expect(keys.find(hashOf(1), 0)).toMatchObject({ baseOffset: 1 })
})
