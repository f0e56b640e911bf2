/* Released versions have stored these values, so they must never change. See `docs/internals/versioning.md`. */
import { expect, test } from '@jest/globals'
import { reportOf } from '../src/consume/throttle.js'

test('webhook ids include a log epoch from 2^52 on', () => {
  const deliveries = [4_503_599_627_370_495, 4_503_599_627_370_496].map((logEpoch) => ({
    message: {},
    logEpoch,
  }))
  const fetch = [{ messages: [] }, deliveries, 0, { clusterId: 'c', identity: {} }]
  const { origins } = reportOf(...(fetch as unknown as Parameters<typeof reportOf>))
  expect([...origins.values()]).toEqual(['c/4503599627370496'])
})
