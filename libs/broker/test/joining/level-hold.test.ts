import { expect, test } from '@jest/globals'
import { eventually, ManualClock } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, FEATURES, type MetadataCommand, MetadataState } from '@sluice/metadata'
import { pino } from 'pino'
import { LevelHold } from '../../src/joining/level-hold.js'
import { LIMITS, SingleReplica } from '../single-replica.js'

const brokers = [1, 2].map((id) => ({ id, host: 'h', port: 7000 + id, uuid: '' }))

/** Broker 1, which leads the metadata of a cluster at this level. */
function brokerAt(featureLevel: number) {
  const state = new MetadataState()
  const apply = (command: MetadataCommand) => state.apply(state.version + 1, command).result
  apply({
    kind: 'bootstrap',
    at: 0,
    clusterId: 'c',
    brokers,
    settings: { ...DEFAULT_SETTINGS, featureLevel },
  })
  const clock = new ManualClock()
  const versions = new Map<number, string>()
  const seen = { savedLevel: featureLevel, isDiskFull: false, releases: 0 }
  const hold = new LevelHold({
    source: { state, onChange: () => undefined },
    metadata: {
      serving: true,
      state,
      propose: (command) => Promise.resolve({ result: apply(command), version: state.version }),
    },
    peers: { versions },
    replicas: () => [{ leadIfAllowed: () => seen.releases++ }],
    featureLevel: () => seen.savedLevel,
    saveLevel: () => {
      if (seen.isDiskFull) return Promise.reject(new Error('ENOSPC'))
      seen.savedLevel = state.settings.featureLevel
      return Promise.resolve()
    },
    clock,
    logger: pino({ level: 'silent' }),
  })
  const register = (id: number) =>
    apply({ kind: 'update-broker', at: 0, ...brokers[id - 1]!, features: FEATURES })
  const run = async () => hold.task.run(new AbortController().signal)
  register(1)
  return { hold, clock, versions, seen, register, run }
}

test('the level is raised as soon as every broker has registered', async () => {
  const { hold, seen, register, run } = brokerAt(3)
  await run()
  expect(hold.reason).toMatch(/from feature level 3 to \d+, and is waiting for brokers \[2]/)
  expect(seen.releases).toBe(0)
  register(2)
  await run()
  expect([hold.reason, hold.level, seen.releases]).toEqual([undefined, FEATURES.max, 1])
})

test('an absent broker delays the raise, and a running one of an older version prevents it', async () => {
  const { hold, clock, versions, run } = brokerAt(10)
  await run()
  clock.advance(9999)
  await run()
  expect(hold.isHeld).toBe(true)
  versions.set(2, '0.10.0')
  clock.advance(60_000)
  await run()
  expect(hold.reason).toContain('broker 2 runs version 0.10.0')
  versions.clear()
  await run()
  expect(hold.level).toBe(FEATURES.max)
})

test('a cluster at the previous release’s level is never raised automatically', async () => {
  const { hold, clock, register, run } = brokerAt(FEATURES.max - 1)
  register(2)
  await run()
  clock.advance(60_000)
  await run()
  expect([hold.isHeld, hold.level]).toEqual([false, FEATURES.max - 1])
})

test('no replica leads before the new level is saved', async () => {
  const { hold, seen, register, run } = brokerAt(10)
  register(2)
  seen.isDiskFull = true
  await expect(run()).rejects.toThrow('ENOSPC')
  expect([hold.reason, seen.releases]).toEqual([expect.stringContaining('node.json'), 0])
  seen.isDiskFull = false
  await run()
  expect([hold.reason, seen.releases]).toEqual([undefined, 1])
})

test('a replica that wins its election during a hold leads only after it', async () => {
  const single = await SingleReplica.start()
  const { replica: before } = single
  await single.close()
  let level = 10
  const opened = single.open({ ...LIMITS, featureLevel: () => level })
  try {
    await eventually(() => expect(single.replica.appliedIndex).toBeGreaterThan(before.appliedIndex))
    single.replica.leadIfAllowed()
    expect([single.replica.group.isLeader, single.replica.isLeading]).toEqual([true, false])
  } finally {
    level = FEATURES.max
    single.replica.leadIfAllowed()
    await opened.finally(() => single.destroy())
  }
})
