import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import { FirstRefresh } from '../../src/metadata/first-refresh.js'

test('the metadata counts as loaded only once a refresh has succeeded, and stays so without a quorum', async () => {
  const replayed = Promise.withResolvers<undefined>()
  const refreshes = [() => Promise.reject(new Error('no quorum')), () => replayed.promise]
  const source = { ready: false, refresh: () => refreshes.shift()!() }
  const first = new FirstRefresh(source)
  const attempt = async (): Promise<boolean> => {
    first.attempt()
    await nextTurn()
    return first.isDone
  }
  expect([await attempt(), refreshes.length]).toEqual([false, 2])
  source.ready = true
  expect([await attempt(), await attempt()]).toEqual([false, false])
  replayed.resolve(undefined)
  await nextTurn()
  expect(first.isDone).toBe(true)
  expect(await attempt()).toBe(true)
})
