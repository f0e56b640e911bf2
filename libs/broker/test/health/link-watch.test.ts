import { expect, test } from '@jest/globals'
import type { Severity } from '../../src/health/fitness.js'
import { LinkWatch } from '../../src/health/link-watch.js'
import type { VitalsSample } from '../../src/health/peer-vitals.js'

type Links = Record<number, { reached: number[]; lost: number[] }>

const HEALTHY: Links = { 2: { reached: [1, 3], lost: [] }, 3: { reached: [1, 2], lost: [] } }
const CUT_FROM_2: Links = { 3: HEALTHY[3]! }
const DEAD_2: Links = { 3: { reached: [1], lost: [2] } }

/** Returns broker 1 of three. It is connected to the peers that respond, and to those in `slow`. */
function watched() {
  const samples = new Map<number, VitalsSample>()
  let [now, connected] = [0, [2, 3]]
  let severity: Severity | undefined
  const watch = new LinkWatch({
    self: 1,
    peerIds: () => [2, 3],
    peers: { link: (id) => ({ connected: connected.includes(id), isSilent: !connected.includes(id) }) },
    vitals: { samples },
    fitness: { impair: (_, given) => (severity = given), clear: () => (severity = undefined) },
    clock: { monotonic: () => now },
  })
  return (seconds: number, responses: Links, slow: number[] = []) => {
    connected = [...Object.keys(responses).map(Number), ...slow]
    for (let second = 0; second < seconds; second++) {
      for (const [id, links] of Object.entries(responses))
        samples.set(Number(id), {
          vitals: { machineTime: 0, impairments: [], links },
          sentAt: now,
          receivedAt: now,
        })
      now += 1000
      watch.check()
    }
    return { severity, isDoubtful: watch.isDoubtful, broken: watch.stats.broken }
  }
}

const FINE = { severity: undefined, isDoubtful: false, broken: [] }
const DOUBTFUL = { ...FINE, isDoubtful: true }
const BROKEN = { severity: 'severe', isDoubtful: true, broken: [2] }

test('a link is broken if another broker reaches the peer, and the impairment outlasts a short repair', () => {
  const run = watched()
  expect(run(1, CUT_FROM_2)).toEqual(FINE)
  expect(run(1, CUT_FROM_2)).toEqual(DOUBTFUL)
  expect(run(1, CUT_FROM_2)).toEqual(BROKEN)
  expect(run(10, HEALTHY)).toEqual({ ...FINE, severity: 'mild' })
  expect(run(5, HEALTHY)).toEqual(FINE)
})

test('a peer that stops and returns is no broken link, although a third broker notices both at other times', () => {
  const run = watched()
  expect(run(2, CUT_FROM_2)).toEqual(DOUBTFUL)
  expect(run(60, DEAD_2)).toEqual(FINE)
  expect(run(2, CUT_FROM_2)).toEqual(DOUBTFUL)
  expect(run(1, HEALTHY)).toEqual(FINE)
})

test('a peer that stops just after this broker has restarted is no broken link', () => {
  const run = watched()
  expect(run(2, { ...HEALTHY, 2: { reached: [3], lost: [1] } })).toEqual(DOUBTFUL)
  expect(run(1, CUT_FROM_2)).toEqual(FINE)
})

test('late vitals on an open connection are no broken link', () => {
  expect(watched()(60, CUT_FROM_2, [2])).toEqual(DOUBTFUL)
})

test('a link is broken if only the peer cannot connect, but impairs this broker only if the peer reaches others', () => {
  expect(watched()(3, { ...HEALTHY, 2: { reached: [3], lost: [1] } })).toEqual(BROKEN)
  expect(watched()(3, { ...DEAD_2, 2: { reached: [], lost: [1, 3] } })).toEqual({
    ...FINE,
    broken: [2],
  })
})
