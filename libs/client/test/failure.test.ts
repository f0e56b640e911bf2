import { expect, test } from '@jest/globals'
import { failureOf } from '../src/consume/handler/failure.js'

test('a stack trace has every cause and member, also in a cycle', () => {
  const reset = new Error('reset')
  const thrown = new Error('fetch failed', {
    cause: new AggregateError([reset, { code: 7 }], 'no address'),
  })
  reset.cause = thrown
  const { error, stack } = failureOf(thrown)
  expect(error).toBe('fetch failed')
  expect(stack!.split('\n').filter((line) => !line.startsWith('    at '))).toEqual([
    'Error: fetch failed',
    'Caused by: AggregateError: no address',
    'Error 1 of 2: Error: reset',
    'Error 2 of 2: { code: 7 }',
  ])
})

test('long messages and chains displace neither frames nor causes', () => {
  const { stack } = failureOf(new Error('😀'.repeat(9000), { cause: new Error('root') }))
  expect(stack).toMatch(/^Error: 😀+.?\n {4}at [^]*\nCaused by: Error: root\n {4}at /u)
  let chain = new Error('0')
  for (let i = 1; i < 1000; i++) chain = new Error('x'.repeat(500), { cause: chain })
  expect(failureOf(chain).stack).toMatch(/Further errors are omitted\.$/)
  for (const text of [stack!, failureOf(chain).stack!]) expect(text.length).toBeLessThanOrEqual(4000)
})

test('a thrown value that is no error keeps its content and its cause', () => {
  expect(failureOf('busy')).toEqual({ error: 'busy' })
  expect(failureOf('x'.repeat(300)).stack).toHaveLength(300)
  expect(failureOf({ cause: new Error('root') }).stack).toContain('Caused by: Error: root')
})
