import { expect, test } from '@jest/globals'
import { ChangeGate } from '../src/change-gate.js'

test('work runs after a change, until it has finished, and occasionally without a change', async () => {
  const gate = new ChangeGate()
  const worked: number[] = []
  for (let run = 0; run < 50; run++)
    await gate
      .run(run < 10 ? 'old' : 'new', () => {
        worked.push(run)
        return run === 41 ? Promise.reject(new Error('failed')) : Promise.resolve(run !== 10)
      })
      .catch(() => undefined)
  expect(worked).toEqual([0, 10, 11, 41, 42])
})
