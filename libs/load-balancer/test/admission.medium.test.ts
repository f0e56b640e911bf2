import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { ADMISSION_LIMITS } from '@sluice/service'
import { gaugeOf } from './raw-connection.js'
import { World } from './world.js'

const LANE_MAX = ADMISSION_LIMITS.loadBalancer.lane.max

let world: World
afterEach(() => world.stop())

const metrics = async (): Promise<string> => (await world.get('/metrics')).text()
const untilQueued = (count: number): Promise<void> =>
  eventually(async () => expect(gaugeOf(await metrics(), 'sluice_queued_requests')).toBe(count))

function list(key: string, signal: AbortSignal | null = null): Promise<unknown> {
  return world.get('/topics/t/jobs', { headers: { authorization: key }, signal }).catch(() => undefined)
}

test("one key's flood waits in the queue, lets another key pass, and is not forwarded once it is abandoned", async () => {
  world = await World.start({ read: 1 })
  const manager = world.read[0]!
  manager.behaviour = 'silence'
  const [running, queued] = [new AbortController(), new AbortController()]
  for (let n = 0; n < LANE_MAX; n++) void list('flood', running.signal)
  await eventually(() => expect(manager.requests).toHaveLength(LANE_MAX))
  for (let n = 0; n < 5; n++) void list('flood', queued.signal)
  await untilQueued(5)
  manager.behaviour = 'answer'
  expect(await list('other')).toMatchObject({ status: 201 })
  queued.abort()
  await untilQueued(0)
  running.abort()
  expect(await list('flood')).toMatchObject({ status: 201 })
  expect(manager.requests).toHaveLength(LANE_MAX + 2)
  expect(await metrics()).toMatch(/dropped_requests_total\{operation="listJobs",reason="abandoned".*\} 5/)
})

test("requests that can wait use up neither an ack's connections nor its share of the requests in flight", async () => {
  world = await World.start({ read: 1 }, (config) => ({
    ...config,
    requests: { ...config.requests, requestsMax: 2 },
    managers: { ...config.managers, connectionsMax: 2 },
  }))
  const manager = world.read[0]!
  manager.behaviour = 'silence'
  for (const key of ['a', 'b']) void list(key)
  await eventually(() => expect(manager.requests).toHaveLength(2))
  manager.behaviour = 'answer'
  expect(await list('c')).toMatchObject({ status: 503 })
  expect(await world.post('/consumer/ack')).toMatchObject({ status: 201 })
})
