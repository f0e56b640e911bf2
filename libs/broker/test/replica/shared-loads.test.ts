import { expect, test } from '@jest/globals'
import { sharedLoads } from '../../src/replica/shared-loads.js'

test('the lookups of one turn share a query, and a missing id yields undefined', async () => {
  const questions: (readonly number[])[] = []
  const load = sharedLoads(async (ids) => {
    questions.push(ids)
    await Promise.resolve()
    return new Map([[1, 'one']])
  })
  expect(await Promise.all([load(1), load(2), load(1)])).toEqual(['one', undefined, 'one'])
  expect(await load(1)).toBe('one')
  expect(questions).toEqual([[1, 2], [1]])
})

test('a failed query fails all its lookups, and the next lookup queries again', async () => {
  let failures = 1
  const load = sharedLoads(() =>
    failures-- > 0 ? Promise.reject(new Error('down')) : Promise.resolve(new Map([[2, 'two']])),
  )
  const both = await Promise.allSettled([load(1), load(2)])
  expect(both.map(({ status }) => status)).toEqual(['rejected', 'rejected'])
  expect(await load(2)).toBe('two')
})
