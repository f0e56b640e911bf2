import { once } from 'node:events'
import { expect, test } from '@jest/globals'
import { WebSocket } from 'ws'
import { eventually, EventStream } from '@sluice/foundation/testing'
import { Api } from '../../../src/harness/api.js'
import type { SimulatedService } from '../../../src/simulation/simulated-service.js'
import { cluster, onCleanup, sluice, useClusterPerTest } from '../fixture.js'

const SECRET = 'the-secret-of-this-cluster'
const KEY = 'k'.repeat(40)
const WITH_KEY = { authorization: `Bearer ${KEY}` }
const REJECTED = { status: 401, body: { code: 'CLUSTER_SECRET_REQUIRED' } }

const start = useClusterPerTest({ brokers: 1, env: { SLUICE_CLUSTER_SECRET: SECRET } })

function apiOf({ port }: SimulatedService): Api {
  const api = new Api(port)
  onCleanup(() => api.close())
  return api
}

async function restart(service: SimulatedService, env: Readonly<Record<string, string>>): Promise<void> {
  await service.stop()
  Object.assign(service.env, env)
  service.start()
}

const innerServices = (): SimulatedService[] =>
  cluster.simulated.services.filter(({ kind }) => kind !== 'load-balancer')

test('no service starts without a secret or "none", even on a trusted network', async () => {
  await start()
  for (const service of cluster.simulated.services.toReversed()) {
    await restart(service, { SLUICE_CLUSTER_SECRET: '', SLUICE_ACCESS: 'open' })
    await eventually(() => expect(cluster.logOf(service)).toContain('SLUICE_CLUSTER_SECRET is not set'))
    expect(await service.isReady('/health/live')).toBe(false)
    await restart(service, { SLUICE_CLUSTER_SECRET: SECRET })
    await cluster.simulated.untilReady([service])
  }
})

test('a read manager without the secret and the admin key serves no message', async () => {
  await start({ env: { SLUICE_CLUSTER_SECRET: SECRET, SLUICE_ADMIN_KEY: KEY } })
  await sluice.publish('salaries', 'private')
  const manager = cluster.simulated.readManagers[0]!
  await restart(manager, { SLUICE_CLUSTER_SECRET: 'none', SLUICE_ADMIN_KEY: '' })
  await eventually(() => expect(cluster.logOf(manager)).toContain('do not trust each other'))
  expect(await apiOf(manager).get('/topics/salaries/messages')).toMatchObject({ body: { status: 'failure' } })
})

test('internal ports serve only probes and metrics without the secret, even to the admin key', async () => {
  await start({ env: { SLUICE_CLUSTER_SECRET: SECRET, SLUICE_ADMIN_KEY: KEY } })
  for (const service of innerServices()) {
    for (const route of ['/status', '/access', '/clock', '/topics', '/topics/salaries/messages'])
      expect(await apiOf(service).raw('GET', route, undefined, WITH_KEY)).toMatchObject(REJECTED)
    for (const route of ['/health/live', '/health/ready']) expect(await service.isReady(route)).toBe(true)
    expect((await fetch(`${service.url}/metrics`)).status).toBe(401)
    expect((await fetch(`${service.url}/metrics`, { headers: WITH_KEY })).status).toBe(200)
  }
})

test('without access control, internal ports serve metrics to anyone, but under no foreign host name', async () => {
  await start()
  for (const service of innerServices()) {
    expect((await fetch(`${service.url}/metrics`)).status).toBe(200)
    expect(await apiOf(service).raw('GET', '/metrics', undefined, { host: 'other.example' })).toMatchObject({
      body: { code: 'HOST_NOT_ALLOWED' },
    })
  }
})

test('requests and streams pass through a load balancer, and not around it', async () => {
  await start()
  const { api, simulated } = cluster
  await sluice.publish('orders', 'first')
  expect(JSON.stringify(await api.must('GET', '/topics/orders/messages'))).toContain('first')
  expect(JSON.stringify(await api.must('GET', '/metrics/targets'))).toContain(':7001')
  const { consumer_id } = await api.must('POST', '/consumer/register', {
    topic_name: 'orders',
    ack: 'manual',
  })
  const streamAt = ({ port }: { readonly port: number }): string =>
    `127.0.0.1:${port}/consumer/stream?topic_name=orders&consumer_id=${String(consumer_id)}`

  const events = await EventStream.open(`http://${streamAt(cluster)}`)
  onCleanup(() => events.close())
  expect(await events.messages(1)).toMatchObject([{ message: 'first' }])
  const socket = new WebSocket(`ws://${streamAt(cluster)}`)
  onCleanup(() => socket.terminate())
  await once(socket, 'message')

  const around = streamAt(simulated.readManagers[0]!)
  expect((await fetch(`http://${around}`)).status).toBe(401)
  await expect(once(new WebSocket(`ws://${around}`), 'open')).rejects.toThrow('401')
})

test.each(['none', 'the-secret-of-another-cluster'])(
  'a load balancer with the secret "%s" is not ready, and forwards nothing',
  async (secret) => {
    await start()
    const balancer = cluster.simulated.loadBalancers[0]!
    await restart(balancer, { SLUICE_CLUSTER_SECRET: secret })
    await eventually(async () => expect(await apiOf(balancer).get('/topics')).toMatchObject(REJECTED))
    expect(await balancer.isReady()).toBe(false)
  },
)

test('managers serve the requests of an older load balancer until the level is raised, also just after their start', async () => {
  await start({ featureLevel: 11 })
  const manager = cluster.simulated.writeManagers[0]!
  const api = apiOf(manager)
  await restart(manager, {})
  let first: number | undefined
  while (first === undefined) first = (await api.get('/topics').catch(() => undefined))?.status
  expect(first).toBe(200)
  await cluster.api.must('PATCH', '/settings', { feature_level: 12 })
  expect(await api.get('/topics')).toMatchObject(REJECTED)
})
