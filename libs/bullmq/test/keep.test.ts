import { expect, test } from '@jest/globals'
import { keepOf, keepsNothing, needsTrim } from '../src/rules/keep.js'

test.each([
  [undefined, false, false],
  [false, false, false],
  [true, true, false],
  [0, true, false],
  [5, false, true],
  [{ age: 60 }, false, true],
  [{ age: 0 }, true, true],
  [{ count: 0, age: 60 }, true, false],
])('the option %j removes its own job (%s), and other jobs (%s)', (option, removesOwn, removesOthers) => {
  expect([keepsNothing(keepOf(option)), needsTrim(keepOf(option))]).toEqual([removesOwn, removesOthers])
})
