import { expect, test } from '@jest/globals'
import type { SluiceError } from '@sluice/client'
import { delay, LIMIT_REPORTED_MS } from '@sluice/foundation'
import { countOf, TrafficMeter } from '../../../src/simulation/network/traffic-meter.js'
import { currentWorld } from '../../../src/simulation/world/world.js'
import { joinGroup } from '../api/group-member.js'
import { cluster, connect, sluice, useClusterPerTest } from '../fixture.js'

const startCluster = useClusterPerTest({ brokers: 1 })
const ONE_MANAGER = { env: { SLUICE_READ_MANAGER_COUNT: '1' } }
const ONCE = { timeoutMs: 1 }

const times = <T>(count: number, create: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => create(i))
const codeOf = (request: Promise<unknown>): Promise<string> =>
  request.then(
    () => 'none',
    (error: unknown) => (error as SluiceError).code,
  )

async function limitProblems(): Promise<readonly unknown[]> {
  const { problems } = await sluice.request('GET', '/overview')
  return (problems as { kind: string }[]).filter(({ kind }) => kind === 'limit_usage')
}

const problem = (name: string, setting: string): unknown =>
  expect.objectContaining({
    severity: 'error',
    summary: expect.stringContaining(`${name} is reached in load balancer`),
    detail: expect.stringContaining(setting),
  })

async function startMetered(): Promise<(kind: string, action: () => Promise<unknown>) => Promise<number>> {
  const meter = new TrafficMeter(currentWorld().network)
  await startCluster(ONE_MANAGER)
  // Each RPC has a request frame and a response frame.
  return async (kind, action) => countOf(await meter.during(action), 'broker-1', kind).frames / 2
}

test('the limit on long polls is a health problem until it is no longer reached', async () => {
  await startCluster({ env: { LOAD_BALANCER_POLLS_MAX: '3' } })
  await sluice.createTopic('jobs')
  const { consumer_id } = await joinGroup(sluice, 'jobs')
  const client = connect(ONCE)
  const poll = { topic: 'jobs', consumer_id, max_messages: 1, wait_ms: 5000 }
  const codes = await Promise.all(times(4, () => codeOf(client.request('POST', '/consumer/consume', poll))))
  expect(codes.sort()).toEqual(['OVERLOADED', 'none', 'none', 'none'])
  expect(await limitProblems()).toEqual([problem('long_polls', 'LOAD_BALANCER_POLLS_MAX')])
  await delay(LIMIT_REPORTED_MS + 10_000)
  expect(await limitProblems()).toEqual([])
})

test('the verdict is readable while publishes use up the requests of the load balancer', async () => {
  await startCluster({ env: { LOAD_BALANCER_CALLS_MAX: '3' } })
  await sluice.createTopic('jobs')
  const heals = cluster.simulated.writeManagers.map(({ name }) =>
    currentWorld().network.impair(name, 'broker-1', { isCut: true }),
  )
  const client = connect(ONCE)
  const publishes = times(4, () => codeOf(client.request('POST', '/topics/jobs/messages', { message: 'a' })))
  await delay(1500)
  const { problems } = await client.request('GET', '/overview')
  expect(problems).toContainEqual(problem('open_requests', 'LOAD_BALANCER_CALLS_MAX'))
  for (const heal of heals) heal()
  expect(await Promise.all(publishes)).toContain('OVERLOADED')
})

test('long polls for a job block neither its status nor the cancellation that ends them', async () => {
  await startCluster({
    env: { ...ONE_MANAGER.env, LOAD_BALANCER_CALLS_MAX: '3', LOAD_BALANCER_CONNECTIONS_MAX: '3' },
  })
  await sluice.createTopic('jobs')
  const member = await joinGroup(sluice, 'jobs')
  await sluice.publish('jobs', 'a')
  const [leased] = await member.take()
  await member.settle('release', [leased!])
  const path = `/topics/jobs/jobs/${leased!.job_id}`
  const client = connect(ONCE)
  const waits = times(4, () => codeOf(client.request('GET', `${path}?group=workers&wait_ms=30000`)))
  await delay(2000)
  expect(await client.request('GET', `${path}?group=workers&wait_ms=0`)).toMatchObject({
    job: { state: 'waiting' },
  })
  expect(await limitProblems()).toContainEqual(problem('job_polls', 'LOAD_BALANCER_CALLS_MAX'))
  await client.request('POST', `${path}/cancel`, { group: 'workers' })
  expect((await Promise.all(waits)).sort()).toEqual(['OVERLOADED', 'none', 'none', 'none'])
})

test('the long polls of a key with a rate limit do not block its acks', async () => {
  await startCluster({ env: { ...ONE_MANAGER.env, SLUICE_ADMIN_KEY: 'k'.repeat(40) } })
  await sluice.createTopic('jobs')
  const { consumer_id, take } = await joinGroup(sluice, 'jobs')
  await sluice.publish('jobs', 'a')
  const ack_ids = (await take()).map(({ ack_id }) => ack_id)
  const { key } = await sluice.request('POST', '/access-keys', {
    scopes: ['consume:jobs'],
    calls_per_second: 1,
    burst: 2,
  })
  const client = connect({ ...ONCE, key: key as string })
  const send = (route: string, fields: object): Promise<string> =>
    codeOf(client.request('POST', `/consumer/${route}`, { topic: 'jobs', consumer_id, ...fields }))
  expect(await Promise.all(times(20, () => send('consume', { wait_ms: 10 })))).toContain('RATE_LIMITED')
  expect(await send('ack', { ack_ids })).toBe('none')
})

test('9,000 long polls at one broker block neither a lease nor an ack', async () => {
  await startCluster(ONE_MANAGER)
  await sluice.createTopic('jobs')
  await sluice.createTopic('wide', { partitions: 60 })
  const member = await joinGroup(sluice, 'jobs')
  await sluice.publish('jobs', 'a')
  for (let i = 0; i < 150; i++) {
    const { send } = await joinGroup(sluice, 'wide', { group: `group-${i}`, order: 'time' })
    void codeOf(send('consume', { wait_ms: 30_000 }))
  }
  await delay(1000)
  const client = connect(ONCE)
  const fields = { topic: 'jobs', consumer_id: member.consumer_id }
  const { ack_id } = await client.request('POST', '/consumer/consume', fields)
  expect(await codeOf(client.request('POST', '/consumer/ack', { ...fields, ack_ids: [ack_id] }))).toBe('none')
  expect(await limitProblems()).toEqual([])
})

test('workers beyond the subscriptions are not woken by a job, and a burst reaches all of them', async () => {
  const count = await startMetered()
  const running: string[] = []
  const end = Promise.withResolvers<undefined>()
  const work = async (topic: string, workerCount: number): Promise<void> => {
    await sluice.queue(topic).create()
    const handle = async ({ text }: { text: string }): Promise<void> => {
      running.push(text)
      await end.promise
    }
    for (let i = 0; i < workerCount; i++) void sluice.work(topic, { concurrency: 1, prefetch: false }, handle)
    await delay(5000)
  }
  await work('crowded', 2000)
  await work('lined', 400)
  const leaseCount = await count('RPC LEASE', async () => {
    await sluice.publish('lined', 'first')
    await delay(100)
  })
  expect(running).toEqual(['first'])
  expect(leaseCount).toBeLessThan(5)

  // Every long poll expires once in this time.
  expect(await count('RPC LEASE', () => delay(20_000))).toBeLessThan(2100)

  await Promise.all(times(399, (i) => sluice.publish('lined', `job ${i}`)))
  await delay(1000)
  expect(new Set(running).size).toBe(400)
  expect(running).toHaveLength(400)
  end.resolve(undefined)
})

test('a message wakes few of the requests that cannot subscribe, and a burst reaches all of them', async () => {
  const count = await startMetered()
  await sluice.createTopic('events', { partitions: 1 })
  const { send } = await joinGroup(sluice, 'events', { ack: 'auto' })
  const received: unknown[] = []
  const polls = times(200, async () => {
    const { messages } = await send('consume', { max_messages: 1, wait_ms: 20_000 })
    received.push(...(messages as unknown[]))
  })
  await delay(1000)
  const fetchCount = await count('RPC FETCH', async () => {
    await sluice.publish('events', 'first')
    await delay(100)
  })
  expect(received).toHaveLength(1)
  expect(fetchCount).toBeLessThan(30)
  await Promise.all(times(149, (i) => sluice.publish('events', `event ${i}`)))
  await delay(1000)
  expect(received).toHaveLength(150)
  await Promise.all(polls)
  expect(received).toHaveLength(150)
})
