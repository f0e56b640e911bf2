import { expect, test } from '@jest/globals'
import { type NodeId, type RaftGroupId, Role } from '@sluice/raft'
import type { ElectingGroup } from '../src/elections/election-state.js'
import { ElectionWatch } from '../src/elections/election-watch.js'

const ids = (...numbers: number[]): NodeId[] => numbers as NodeId[]
const CONFIGURATION = {
  voters: ids(1, 2, 3),
  votersOutgoing: [],
  learners: [],
  promotable: [],
  context: new Uint8Array(),
}
const CANDIDATE = {
  state: { role: Role.CANDIDATE, term: 8, leader: 0 },
  election: { candidacyCount: 2, responses: new Map(ids(1, 2).map((id) => [id, id === 1])) },
} as const

function group(id: number, more: Partial<ElectingGroup> = {}): ElectingGroup {
  return {
    id: id as RaftGroupId,
    state: { role: Role.PRE_CANDIDATE, term: 7, leader: 0 },
    election: { candidacyCount: 0, responses: new Map() },
    configuration: CONFIGURATION,
    log: { name: `orders.${id}`, lastIndex: 40 },
    isRecovering: false,
    isWriting: false,
    unanswered: [],
    ...more,
  }
}

function watching(groups: readonly ElectingGroup[], { heard = [2, 3], stalledMs = 0 } = {}) {
  let now = 0
  const warnings: unknown[] = []
  const watch = new ElectionWatch({
    brokerId: 1,
    host: { awakeGroups: () => groups, hears: (peer) => heard.includes(peer) },
    wal: { stalledMs },
    clock: { monotonic: () => now },
    logger: { info: () => undefined, warn: (fields: unknown) => void warnings.push(fields) },
  })
  const pass = (seconds: number): void => {
    for (let i = 0; i < seconds; i++, now += 1000) watch.check()
  }
  return { watch, warnings, pass }
}

test('thousands of leaderless Raft groups cause one short log line every 30 seconds, after 5 seconds', () => {
  const { warnings, pass } = watching(Array.from({ length: 2000 }, (_, i) => group(2000 - i)))
  pass(5)
  expect(warnings).toEqual([])
  pass(31)
  expect(warnings).toHaveLength(2)
  expect(warnings[1]).toMatchObject({
    leaderless: 2000,
    groups: [{ name: 'orders.1', count: 2000, term: 7, role: 'pre-candidate', leaderless_ms: 35_000 }],
  })
})

test('a Raft group that has a leader, or of which this broker is not a member, is not reported', () => {
  const { watch, pass } = watching([
    group(1, { state: { role: Role.FOLLOWER, term: 7, leader: ids(2)[0]! } }),
    group(2, { configuration: { ...CONFIGURATION, voters: ids(2, 3, 4) } }),
  ])
  pass(10)
  expect(watch.status).toEqual({ leaderless: 0, groups: [] })
})

test.each([
  { cause: 'recovering', more: { isRecovering: true, unanswered: ids(3) }, says: 'from broker 3' },
  { cause: 'slow_disk', more: { isWriting: true }, stalledMs: 9000, says: '9000 ms' },
  { cause: 'no_quorum', heard: [], says: 'from brokers 2, 3' },
  {
    cause: 'no_quorum',
    more: { configuration: { ...CONFIGURATION, votersOutgoing: ids(1, 4, 5) } },
    says: 'from brokers 4, 5',
  },
  { cause: 'late_votes', more: CANDIDATE, says: 'votes of broker 3' },
  { cause: 'no_votes', heard: [3], says: 'hears broker 3' },
])('the cause $cause is explained with "$says"', ({ cause, more, says, ...around }) => {
  const { watch, pass } = watching([group(1, more)], around)
  pass(10)
  expect(watch.status.groups).toMatchObject([{ cause, reason: expect.stringContaining(says) }])
})
