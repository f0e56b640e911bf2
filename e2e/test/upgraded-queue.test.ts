import path from 'node:path'
import { afterAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice as command } from '../src/command.js'
import { LocalCluster } from '../src/local-cluster.js'
import { currentBuild, releasedBuild } from '../src/mixed/build.js'
import { MixedCluster } from '../src/mixed/mixed-cluster.js'

const WAIT_MS = 60_000
const env = { BROKER_RETENTION_CHECK_MS: '100', BROKER_RETENTION_ACKED_MS_MIN: '0' }

interface Received {
  readonly message: string
  readonly ack_id: string
}

const closers = new Closers()
afterAll(() => closers.closeAll())

let sluice: Sluice

function connect(port: number): string {
  const url = `http://127.0.0.1:${port}`
  const client = (sluice = new Sluice(url))
  closers.add('client', () => client.close())
  return url
}

async function join(group: string, deliveries_max: number) {
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic: 'jobs',
    group,
    ack: 'each',
    deliveries_max,
  })
  const send = (route: string, body: object) =>
    sluice.request('POST', `/consumer/${route}`, { consumer_id, topic: 'jobs', ...body })
  /** Acknowledges the available messages, or nacks those in `failing`, and returns their texts. */
  return async (failing: readonly string[] = [], nack: object = {}): Promise<string[]> => {
    const messages = (await send('consume', { max_messages: 10 }))['messages'] as readonly Received[]
    for (const { message, ack_id } of messages)
      await (failing.includes(message)
        ? send('nack', { ack_ids: [ack_id], ...nack })
        : send('ack', { ack_ids: [ack_id] }))
    return messages.map(({ message }) => message)
  }
}

function stores(topic: string, texts: readonly string[]): Promise<void> {
  return eventually(async () => {
    const messages = (await sluice.request('GET', `/topics/${topic}/messages`))[
      'messages'
    ] as readonly Received[]
    expect(messages.map(({ message }) => message)).toEqual(texts)
  }, WAIT_MS)
}

test('a queue that 0.4.0 wrote deletes only finished jobs, after the level is raised, a failover and a restore', async () => {
  const cluster = await MixedCluster.start(
    releasedBuild('0.4.0'),
    process.env['SLUICE_TEST_POSTGRES_URL'] ?? '',
    1,
  )
  closers.add('cluster', () => cluster.destroy())
  const url = connect(cluster.loadBalancer.plan.port)
  const jobs = ['done', 'discarded', 'redriven', 'expired', 'retried', 'last']
  await sluice.publishAll(
    'jobs',
    jobs.map((value) => ({ value })),
  )
  const [mail, audit] = [await join('mail', 1), await join('audit', 5)]
  await mail(jobs.slice(1, 4))
  await audit(['retried'], { delay_ms: 600_000 })
  await stores('jobs.dead', jobs.slice(1, 4))
  const enable = () => sluice.alterTopic('jobs', { retentionAckedMs: 100 })
  await expect(enable()).rejects.toMatchObject({ code: 'INVALID_REQUEST' })

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await Promise.all(cluster.processes().map((one) => one.start(currentBuild(), env)))
  const defaults = { default_retention: { retention_acked_ms: 5000 } }
  const setDefaults = () => sluice.request('PATCH', '/settings', defaults)
  for (const change of [enable, setDefaults])
    await expect(change()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 6 }), WAIT_MS)
  await setDefaults()
  await enable()
  await stores('jobs', jobs.slice(1))

  const leader = await eventually(
    async () => (await cluster.led()).find(({ name }) => name === 'jobs.1')!.brokerId,
    WAIT_MS,
  )
  await cluster.broker(leader).stop('SIGKILL')
  await stores('jobs.dead', jobs.slice(1, 4))
  await sluice.request('POST', '/topics/jobs.dead/discard', { offset: 0 })
  await stores('jobs', jobs.slice(2))

  const backup = path.join(cluster.dataDirectory, 'backup')
  expect(await command(['backup', '--url', url, backup], cluster.dataDirectory)).toMatchObject({ code: 0 })
  const restored = await LocalCluster.start({ single: true, backup, env })
  closers.add('restored cluster', () => restored.destroy())
  connect(restored.port)
  expect(await sluice.request('GET', '/settings')).toMatchObject(defaults)
  expect(await sluice.describeTopic('jobs')).toMatchObject({ retentionAckedMs: 100 })
  expect(await sluice.request('POST', '/topics/jobs.dead/redrive', { offset: 1 })).toMatchObject({
    moved: 1,
    republished: 0,
  })
  expect([await mail(), await audit()]).toEqual([['redriven'], []])
  await stores('jobs', jobs.slice(3))
  await sluice.alterTopic('jobs.dead', { retentionMs: 1 })
  await stores('jobs', ['retried', 'last'])
}, 300_000)
