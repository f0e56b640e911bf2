import { expect, test } from '@jest/globals'
import { pino } from 'pino'
import { parseManagerAddress } from '../src/managers/address.js'
import { ReachRanking } from '../src/managers/reach-ranking.js'

class FakeManager {
  readonly address = parseManagerAddress('127.0.0.1:1')
  up = true
  reachableCount: number | undefined = 3
  isBypassed = false

  bypass(): boolean {
    this.isBypassed = true
    return true
  }

  restore(): boolean {
    this.isBypassed = false
    return true
  }
}

/** `report` lets the managers report these counts for a while, except for `null`, and returns which are bypassed. */
function ranked() {
  const managers = [new FakeManager(), new FakeManager(), new FakeManager()]
  let now = 0
  const ranking = new ReachRanking({
    managers: () => managers,
    clock: { monotonic: () => now },
    logger: pino({ level: 'silent' }),
  })
  const report = (durationMs: number, ...counts: (number | undefined | null)[]): number[] => {
    for (const end = now + durationMs; now < end; now += 500)
      for (const [i, count] of counts.entries()) {
        if (count === null) continue
        managers[i]!.reachableCount = count
        ranking.update(managers[i]!)
      }
    return managers.flatMap(({ isBypassed }, i) => (isBypassed ? i : []))
  }
  return { managers, report }
}

test('a manager that reaches fewer brokers is bypassed until the better one is down', () => {
  const { managers, report } = ranked()
  expect(report(1000, 2, 2, 3)).toEqual([])
  expect(report(1000, 2, 2, 3)).toEqual([0, 1])
  managers[2]!.up = false
  expect(report(500, 2, 2, null)).toEqual([])
})

test("a vanished machine's last report causes no bypass", () => {
  expect(ranked().report(5000, 2, 2, null)).toEqual([])
})

test('a manager that has not reported its count is neither bypassed nor preferred', () => {
  expect(ranked().report(5000, undefined, 2, 2)).toEqual([])
})
