import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import { toTopicName } from '@sluice/domain'
import { type Placement, PlacementQueue } from '../src/produce/placement-queue.js'

function setUp() {
  const queue = new PlacementQueue()
  const stored: string[] = []
  const counts = { placed: 0 }
  function* placement(count: number, error?: Error): Placement {
    for (let i = 0; i < count; i++, counts.placed++) yield 1
    if (error !== undefined) throw error
    return []
  }
  /** No write ever ends, so a request that waited for another's would hang. */
  const run = (topic: string, count: number, error?: Error) =>
    queue.run({ topic: toTopicName(topic), messages: new Array(count) }, placement(count, error), () => {
      stored.push(`${topic}:${count}`)
      return new Promise(() => undefined)
    })
  return { run, stored, counts }
}

test('a large request is placed in slices, and only the later requests to its topic wait for it', async () => {
  const { run, stored, counts } = setUp()
  for (const [topic, count] of [
    ['a', 10_000],
    ['a', 1],
    ['b', 2],
    ['a', 3000],
    ['a', 4],
  ] as const)
    void run(topic, count)
  expect(stored).toEqual(['b:2'])
  while (stored.length < 5) {
    const before = counts.placed
    await nextTurn()
    expect(counts.placed - before).toBeLessThanOrEqual(3000)
  }
  expect(stored).toEqual(['b:2', 'a:10000', 'a:1', 'a:3000', 'a:4'])
  await nextTurn()
  void run('a', 5)
  expect(stored.at(-1)).toBe('a:5')
})

test('a request whose placement fails lets the next one proceed', async () => {
  const { run, stored } = setUp()
  const failed = run('a', 5000, new Error('no such partition'))
  void run('a', 1)
  await expect(failed).rejects.toThrow('no such partition')
  await nextTurn()
  expect(stored).toEqual(['a:1'])
})

test('a full queue rejects a request that would wait, but not a small one to another topic', () => {
  const { run, stored } = setUp()
  for (let i = 0; i < 20; i++) void run('a', 10_000)
  expect(() => run('a', 1)).toThrow(expect.objectContaining({ code: 'OVERLOADED', outcome: 'no' }))
  void run('b', 1)
  expect(stored).toEqual(['b:1'])
})
