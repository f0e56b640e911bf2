import { afterEach, describe, expect, test } from '@jest/globals'
import { Batcher, nextTurn, watchActivity } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'

const SERIAL = { stepsPerCall: 1, failsWaiting: () => false }

afterEach(() => watchActivity(undefined))

describe.each([
  ['concurrent', {}],
  ['serial', { serial: SERIAL }],
])('%s batches', (_kind, options) => {
  test('calls with one key share batches of a limited size, and each gets its own result', async () => {
    const served: string[] = []
    const batcher = new Batcher<number, number>({
      ...options,
      name: 'test',
      countMax: 2,
      serve: (items, key) => {
        served.push(`${key}: ${items.join()}`)
        return Promise.resolve(items.map((item) => -item))
      },
    })
    const results = [1, 2, 3, 4, 5].map((item) => batcher.call(item === 2 ? 'b' : 'a', item))
    expect(await Promise.all(results)).toEqual([-1, -2, -3, -4, -5])
    expect(served.toSorted()).toEqual(['a: 1,3', 'a: 4,5', 'b: 2'])
  })

  test('an error fails only its own batch, even if it is thrown synchronously', async () => {
    const batcher = new Batcher<number, number>({
      ...options,
      name: 'test',
      countMax: 2,
      serve: (items) => {
        if (items[0] === 1) throw new Error('failed')
        return Promise.resolve(items)
      },
    })
    const results = await Promise.allSettled([1, 2, 3].map((item) => batcher.call('a', item)))
    const failed = { reason: { message: 'failed' } }
    expect(results).toMatchObject([failed, failed, { value: 3 }])
  })

  test('a batch runs under its name', async () => {
    let activity = ''
    watchActivity((name) => (activity = name))
    const batcher = new Batcher({ ...options, name: 'lookups', serve: () => Promise.resolve([activity]) })
    expect(await batcher.call('a', 1)).toBe('lookups')
  })
})

test.each([
  ['are served immediately by default', {}, [[1], [2], [3]]],
  ['share the next batch if batches are serial', { serial: SERIAL }, [[1], [2, 3]]],
])('calls that arrive while a batch is in flight %s', async (_title, options, batches) => {
  const served: (readonly number[])[] = []
  const response = Promise.withResolvers<undefined>()
  const batcher = new Batcher<number, number>({
    ...options,
    name: 'test',
    serve: (items) => {
      served.push(items)
      return response.promise.then(() => items)
    },
  })
  const results = [batcher.call('a', 1)]
  await eventually(() => expect(served).toHaveLength(1))
  for (const item of [2, 3]) {
    results.push(batcher.call('a', item))
    await nextTurn()
  }
  response.resolve(undefined)
  expect(await Promise.all(results)).toEqual([1, 2, 3])
  expect(served).toEqual(batches)
})
