import assert from 'node:assert/strict'
import { describe, expect, test } from '@jest/globals'
import { SeededRandom, TurnoverList, TurnoverMap } from '../src/index.js'

describe('a map for what comes and goes', () => {
  test('does what a Map does, whatever is set and deleted in which order', () => {
    const random = new SeededRandom(1)
    const map = new TurnoverMap<number, { n: number }>()
    const model = new Map<number, { n: number }>()
    for (let n = 0; n < 20_000; n++) {
      const key = random.below(50)
      if (random.below(3) > 0) {
        const value = { n }
        map.set(key, value)
        model.set(key, value)
      } else {
        assert.equal(map.delete(key), model.get(key))
        model.delete(key)
      }
      if (random.below(5000) === 0) {
        map.clear()
        model.clear()
      }
      const other = random.below(50)
      assert.equal(map.get(other), model.get(other))
      assert.equal(map.size, model.size)
    }
    expect([...map]).toEqual([...model])
    expect([...map.values()]).toEqual([...model.values()])
  })

  test('may change while it is gone through', () => {
    const map = new TurnoverMap<string, { readonly name: string }>()
    for (const name of ['a', 'b', 'c', 'd']) map.set(name, { name })
    const seen: string[] = []
    for (const [key, { name }] of map) {
      seen.push(name)
      map.delete(key)
      if (key === 'a') map.delete('c')
      if (key === 'b') map.set('e', { name: 'e' })
    }
    expect(seen).toEqual(['a', 'b', 'd', 'e'])
    expect(map.size).toBe(0)
  })
})

test('a list for what comes and goes has what was added and not taken out', () => {
  const random = new SeededRandom(2)
  const list = new TurnoverList<{ readonly n: number }>()
  const model = new Map<number, () => void>()
  for (let n = 0; n < 5000; n++) {
    const [oldest, leave] = [...model][random.below(Math.max(model.size, 1))] ?? []
    if (random.below(2) === 0 || leave === undefined) model.set(n, list.add({ n }))
    else {
      // A second call removes no other item.
      for (let times = 0; times < 2; times++) leave()
      model.delete(oldest!)
    }
    expect(list.size).toBe(model.size)
  }
  expect(Array.from(list, ({ n }) => n).sort((a, b) => a - b)).toEqual([...model.keys()])
})
