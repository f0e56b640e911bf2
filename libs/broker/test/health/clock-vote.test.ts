import { expect, test } from '@jest/globals'
import { type ClockReading, voteOnTime } from '../../src/health/clock-vote.js'

const NOW = Date.UTC(2030, 0, 1)
const DAY = 86_400_000

/** Each broker is its machine's error, followed by the error of its cluster time if it has one. */
type Broker = readonly [number, number?]

function vote(brokers: readonly Broker[], brokerCount: number): string | undefined {
  const [own, ...peers] = brokers.map(([machine, cluster]): ClockReading => ({
    machineTime: NOW + machine,
    clusterTime: cluster === undefined ? undefined : NOW + cluster,
    errorMs: 0,
  }))
  const result = voteOnTime(own!, peers, { brokerCount, recordedAt: NOW - 60_000 })
  return result && `${result.basis} ${result.timeMs - NOW}`
}

test.each<[string, readonly Broker[], number, string | undefined]>([
  ['a clock that is ahead is outvoted', [[DAY], [0], [0]], 3, 'new-time 0'],
  ['a clock that is behind is outvoted', [[-DAY], [0], [0]], 3, 'new-time 0'],
  ['two of five clocks are outvoted', [[DAY], [DAY], [0], [0], [0]], 5, 'new-time 0'],
  [
    'a jump of the majority is not confirmed',
    [
      [0, 0],
      [DAY, 0],
      [DAY, 0],
    ],
    3,
    `new-time ${DAY}`,
  ],
  ['two of five responses are no majority', [[DAY], [DAY]], 5, undefined],
  ['an isolated broker decides nothing', [[DAY]], 3, undefined],
  [
    'in a tie, a broker keeps its time',
    [
      [0, 0],
      [-DAY, -DAY],
    ],
    3,
    undefined,
  ],
  ['in a tie, a starting broker takes the time of a running one', [[-DAY], [0, 0]], 3, 'fallback 0'],
  ['in a tie after a full restart, the earlier clock counts', [[DAY], [0]], 2, 'fallback 0'],
  ['unless it precedes what the cluster has recorded', [[-DAY], [0]], 2, 'fallback 0'],
])('%s', (_name, brokers, brokerCount, expected) => {
  expect(vote(brokers, brokerCount)).toBe(expected)
})

test.each<[string, readonly Broker[], string]>([
  [
    'a jump is not confirmed',
    [
      [DAY, 0],
      [DAY, 0],
      [DAY, 0],
    ],
    `new-time ${DAY}`,
  ],
  ['a broker that restarts during a jump keeps the old time', [[DAY], [DAY, 0], [DAY, 0]], 'fallback 0'],
  [
    'all accept a jump once one has',
    [
      [DAY, 0],
      [DAY, DAY],
      [DAY, 0],
    ],
    `majority ${DAY}`,
  ],
])('when all clocks jump, %s', (_name, brokers, expected) => {
  expect(vote(brokers, 3)).toBe(expected)
})
