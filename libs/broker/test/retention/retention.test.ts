import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { TopicSettings } from '@sluice/domain'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import type { RetentionLimits } from '@sluice/persistence'
import { pino } from 'pino'
import { Retention } from '../../src/retention/retention.js'
import { batchOf, SingleReplica } from '../single-replica.js'
import { prepareSnapshot } from '../copying/prepared-snapshot.js'

let one: SingleReplica
let clock: ManualClock
let settings: TopicSettings
let inherited: TopicSettings
let asked: RetentionLimits[]
let tidied: number

beforeEach(async () => {
  one = await SingleReplica.start()
  clock = new ManualClock()
  settings = {}
  inherited = {}
  asked = []
  tidied = 0
  await one.replica.leader().appends.produce(batchOf(['a', 'b', 'c']))
})
afterEach(() => one.destroy())

function retention(startOf: () => Promise<number>, refresh = () => Promise.resolve()): Retention {
  return new Retention({
    replicas: () => [one.replica],
    settingsOf: () => settings,
    inheritedLimitsOf: () => inherited,
    refresh,
    startOf: (_groupId, limits) => {
      asked.push(limits)
      return startOf()
    },
    tidy: () => {
      tidied++
      return Promise.resolve({ dropped: 0 })
    },
    clock,
    logger: pino({ level: 'silent' }),
  })
}

const { signal } = new AbortController()

test('a topic without retention keeps everything, and causes no query', async () => {
  await retention(() => Promise.resolve(3)).enforce(signal)
  expect([one.replica.logStart, asked.length, tidied]).toEqual([0, 0, 1])
})

test('the log start offset follows the retention limits, and never decreases', async () => {
  settings = { retentionMs: 1000, retentionMessages: 2 }
  await retention(() => Promise.resolve(1)).enforce(signal)
  expect(one.replica.logStart).toBe(1)
  expect(asked[0]).toMatchObject({ oldestTimestamp: clock.now() - 1000, now: clock.now(), messages: 2 })
  await retention(() => Promise.resolve(0)).enforce(signal)
  expect(one.replica.logStart).toBe(1)
})

test("inherited limits are not enforced as the topic's own", async () => {
  inherited = { retentionMs: 1000 }
  settings = { ...inherited, retentionMessages: 2 }
  await retention(() => Promise.resolve(1)).enforce(signal)
  expect(asked).toEqual([{ messages: 2, arrivals: expect.anything() }])
})

test('a limit deletes nothing if the current metadata shows that it is inherited', async () => {
  settings = { retentionMessages: 1 }
  const raiseLevel = () => Promise.resolve(void (inherited = settings))
  await retention(() => Promise.resolve(2), raiseLevel).enforce(signal)
  expect([asked.length, one.replica.logStart]).toEqual([1, 0])
})

test('a failed query deletes nothing, and space is still reclaimed', async () => {
  settings = { retentionBytes: 1 }
  await retention(() => Promise.reject(new Error('down'))).enforce(signal)
  expect([one.replica.logStart, tidied]).toEqual([0, 1])
})

test('messages with which a snapshot has replaced older ones do not count as old', async () => {
  const other = await SingleReplica.start()
  try {
    const rounds = retention(() => Promise.resolve(0))
    settings = { retentionMs: 1000 }
    await rounds.enforce(signal)
    clock.advance(2000)
    await rounds.enforce(signal)
    expect(asked.at(-1)?.arrivals?.olderBefore).toBe(3)
    await other.replica.leader().appends.produce(batchOf(['d', 'e', 'f', 'g']))
    await eventually(() => expect([one.replica.flushedOffset, other.replica.flushedOffset]).toEqual([3, 4]))
    await one.replica.restore(
      await prepareSnapshot(await other.replica.openSnapshot(), { from: other, to: one }),
    )
    await rounds.enforce(signal)
    expect(asked.map(({ arrivals }) => arrivals?.olderBefore)).toEqual([0, 3, 0])
  } finally {
    await other.destroy()
  }
})

test.each([
  ['has raised it', () => Promise.resolve(void (settings = { retentionMessages: 3 }))],
  ['is unavailable', () => Promise.reject(new Error('no quorum'))],
])('a stale limit deletes nothing if the current metadata %s', async (_, refresh) => {
  settings = { retentionMessages: 1 }
  await retention(() => Promise.resolve(2), refresh).enforce(signal)
  expect(one.replica.logStart).toBe(0)
})
