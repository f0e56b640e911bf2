import { expect, test } from '@jest/globals'
import { FetchFences } from '../../src/delivery/groups/fetch-fences.js'

const GROUP = 7
const tryOf = (attempt: number, lookupOnly = false) => ({
  consumerId: 1,
  requestId: 'aa'.repeat(16),
  attempt,
  lookupOnly,
})

test('a lookup fences all earlier attempts', () => {
  const fences = new FetchFences(() => false)
  fences.pass(GROUP, tryOf(1))
  fences.pass(GROUP, tryOf(2, true))
  expect(() => fences.pass(GROUP, tryOf(1))).toThrow(/superseded by a retry/)
  fences.pass(GROUP, tryOf(2))
  fences.pass(GROUP, tryOf(3, true))
  expect(() => fences.pass(GROUP, tryOf(2))).toThrow(/superseded by a retry/)
})

test('a late lookup by an earlier attempt does not fence a later one', () => {
  const fences = new FetchFences(() => false)
  fences.pass(GROUP, tryOf(2, true))
  expect(() => fences.pass(GROUP, tryOf(1, true))).toThrow(/superseded by a retry/)
  fences.pass(GROUP, tryOf(2))
})
