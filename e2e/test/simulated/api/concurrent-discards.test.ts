import { describe, expect, test } from '@jest/globals'
import { SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { cluster, onCleanup, sluice, topic, useCluster } from '../fixture.js'
import { joinGroup } from './group-member.js'
import { stateOf } from './queries.js'

const WAIT_MS = 120_000
const LATENCY_MS = 100
const STATES = ['completed', 'failed'] as const
/** A fault after each of these delays hits another of a discard's requests, while its response is on the way. */
const FAULT_DELAYS_MS = [0.5, 1.5, 2.5, 3.5].map((count) => count * LATENCY_MS)

type State = (typeof STATES)[number]

const FAULTS = {
  'the connections to its leader break': ({ name }: { readonly name: string }) => {
    for (const manager of cluster.simulated.readManagers)
      currentWorld().network.dropConnections(name, manager.name)
  },
  'its leader is killed': (leader: Awaited<ReturnType<typeof cluster.leaderOf>>) => {
    FAULTS['the connections to its leader break'](leader)
    cluster.kill(leader)
  },
}

async function finish(state: State, count: number): Promise<readonly string[]> {
  const member = await joinGroup(sluice, topic, { deliveries_max: 1 })
  await sluice.publishAll(
    topic,
    Array.from({ length: count }, (_, value) => ({ value })),
  )
  const jobs = await member.take()
  await member.settle(state === 'failed' ? 'nack' : 'ack', jobs)
  const ids = jobs.map(({ job_id }) => job_id)
  await eventually(async () => expect(await stateOf(ids.at(-1)!)).toBe(state), WAIT_MS)
  expect(ids).toHaveLength(count)
  return ids
}

/** Returns the sorted responses of concurrent calls, with the code and outcome of each error. */
async function discardTogether(id: string, count: number, group = 'workers'): Promise<readonly string[]> {
  const discard = () =>
    sluice
      .job(id, { group })
      .discard({ states: STATES })
      .then(
        ({ discarded }) => String(discarded),
        (error: unknown) =>
          error instanceof SluiceError ? `${error.code}: ${error.outcome}` : String(error),
      )
  return (await Promise.all(Array.from({ length: count }, discard))).sort()
}

/** Discards each of several jobs with three calls, during which the fault happens once. */
async function discardDuring(fault: keyof typeof FAULTS, state: State): Promise<(readonly string[])[]> {
  const ids = await finish(state, FAULT_DELAYS_MS.length)
  const { brokers, readManagers } = cluster.simulated
  for (const from of brokers)
    for (const to of readManagers)
      onCleanup(currentWorld().network.impair(from.name, to.name, { delayMs: LATENCY_MS }))
  const responses = []
  for (const [i, id] of ids.entries()) {
    const leader = await cluster.leaderOf(`${topic}.1`)
    const discarding = discardTogether(id, 3)
    await delay(FAULT_DELAYS_MS[i]!)
    FAULTS[fault](leader)
    responses.push(await discarding)
    await delay(10_000)
    expect(await stateOf(id)).toBe('unknown')
  }
  return responses
}

describe.each([11, 12])('at feature level %i', (featureLevel) => {
  useCluster({ featureLevel, client: { timeoutMs: WAIT_MS }, topics: { prefix: 'race', partitions: 1 } })

  test.each(STATES)('one of several concurrent calls discards a %s job', async (state) => {
    const [own, inherited] = await finish(state, 2)
    const expected = [...Array<string>(7).fill('false'), 'true']

    expect(await discardTogether(own!, 8)).toEqual(expected)
    await sluice.queue(topic, { group: 'successor' }).create({ from: { group: 'workers' } })
    expect(await discardTogether(inherited!, 8, 'successor')).toEqual(expected)
  })
})

describe('when a request to the leader is resent', () => {
  useCluster({ client: { timeoutMs: WAIT_MS }, topics: { prefix: 'resent', partitions: 1 } })

  describe.each(STATES)('exactly one call discards a %s job', (state) => {
    test.each(Object.keys(FAULTS) as (keyof typeof FAULTS)[])('if %s', async (fault) => {
      expect(await discardDuring(fault, state)).toEqual(FAULT_DELAYS_MS.map(() => ['false', 'false', 'true']))
    })
  })
})

describe('when the leader cannot tell which call has discarded a job', () => {
  useCluster({
    featureLevel: 11,
    client: { timeoutMs: WAIT_MS },
    topics: { prefix: 'unnamed', partitions: 1 },
  })

  test.each(STATES)('the resent calls for a %s job fail with an unknown outcome', async (state) => {
    const responses = await discardDuring('the connections to its leader break', state)

    expect(new Set(responses.flat())).toEqual(new Set(['true', 'false', 'TIMEOUT: unknown']))
    for (const one of responses) {
      expect(one.filter((response) => response === 'true').length).toBeLessThanOrEqual(1)
      expect(one).not.toEqual(['false', 'false', 'false'])
    }
  })
})
