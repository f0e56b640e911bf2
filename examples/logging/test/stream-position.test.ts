import { expect, test } from '@jest/globals'
import { StreamPosition } from '../src/stream-position.js'

test('a stream resumes at the lowest offset that it has not passed', () => {
  const position = new StreamPosition(10)
  const resumes = [12, 10, 10, 11, 14, 13].map((offset) => (position.pass(offset), position.next))
  expect(resumes).toEqual([10, 11, 11, 13, 13, 15])
})

test('a stream stops waiting for offsets that retention has deleted', () => {
  const position = new StreamPosition(0)
  for (let offset = 500; offset < 30_000; offset++) position.pass(offset)
  expect(position.next).toBe(30_000)
})
