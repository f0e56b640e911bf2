import { expect, test } from '@jest/globals'
import { SharedLoads } from '../../src/replica/shared-loads.js'

test('the lookups of one turn share a query, and a missing id yields undefined', async () => {
  const questions: (readonly number[])[] = []
  const loads = new SharedLoads(async (ids) => {
    questions.push(ids)
    await Promise.resolve()
    return new Map([[1, 'one']])
  })
  expect(await Promise.all([loads.load(1), loads.load(2), loads.load(1)])).toEqual(['one', undefined, 'one'])
  expect(await loads.load(1)).toBe('one')
  expect(questions).toEqual([[1, 2], [1]])
})

test('a failed query fails all its lookups, and the next lookup queries again', async () => {
  let failures = 1
  const loads = new SharedLoads(() =>
    failures-- > 0 ? Promise.reject(new Error('down')) : Promise.resolve(new Map([[2, 'two']])),
  )
  const both = await Promise.allSettled([loads.load(1), loads.load(2)])
  expect(both.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  expect(await loads.load(2)).toBe('two')
})
