import { expect, test } from '@jest/globals'
import { RequestTable, SeededRandom } from '../src/index.js'

test.each([0, 2 ** 32 - 100, 2 ** 40])('a table agrees with a Map on colliding ids from %d on', (firstId) => {
  const random = new SeededRandom(1)
  const table = new RequestTable<{ id: number }>()
  const expected = new Map<number, { id: number }>()
  for (let step = 0; step < 2000; step++) {
    const id = firstId + random.below(300)
    expect(table.get(id)).toBe(expected.get(id))
    if (expected.delete(id)) table.delete(id)
    else table.add(id, expected.set(id, { id }).get(id)!)
  }
  expect(new Set(table.values())).toEqual(new Set(expected.values()))
})
