import { afterAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const WAIT_MS = 60_000
const LETTERS = "SELECT value FROM messages WHERE topic = 'jobs.dead' ORDER BY message_offset"

const closers = new Closers()
afterAll(() => closers.closeAll())

test('SQL omits the dead letters that were retried or discarded, also before the upgrade', async () => {
  const cluster = await MixedCluster.start(
    releasedBuild('0.6.0'),
    process.env['SLUICE_TEST_POSTGRES_URL'] ?? '',
    1,
  )
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`)
  closers.add('client', () => sluice.close())
  const shows = (query: string, values: readonly (string | null)[]) =>
    eventually(async () => {
      const { rows } = await sluice.request('POST', '/broker/1/sql', { query })
      expect(rows).toEqual(values.map((value) => [value]))
    }, WAIT_MS)
  const finishedIn = (topic: string) =>
    `SELECT value FROM finished_jobs WHERE topic = '${topic}' ORDER BY message_offset`
  const discard = (offset: number) =>
    sluice.request('POST', '/topics/jobs.dead/discard', { partition: 1, offset })

  const texts = ['a', 'b', 'c', 'd', 'e']
  const stop = new AbortController()
  await sluice.createTopic('jobs', { partitions: 1 })
  const failing = sluice.work('jobs', { maxDeliveries: 1, signal: stop.signal }, (message) => message.nack())
  const receipts = []
  for (const text of texts) {
    receipts.push(await sluice.publish('jobs', text))
    await shows(LETTERS, texts.slice(0, receipts.length))
  }
  const alerting = sluice.work(
    'jobs.dead',
    { group: 'alerts', results: true, signal: stop.signal },
    () => 'sent',
  )
  await shows(finishedIn('jobs.dead'), texts)
  stop.abort()
  await Promise.all([failing, alerting])
  await discard(1)
  await sluice.createTopic('flushed', { partitions: 1 })
  await shows("SELECT name FROM topics WHERE name = 'flushed'", ['flushed'])

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await cluster.up(currentBuild())
  await shows(LETTERS, ['a', 'c', 'd', 'e'])
  await discard(4)
  await sluice.job(receipts[2]!).retry()
  await shows(LETTERS, ['a', 'd'])
  await shows(finishedIn('jobs'), ['a', 'd'])
  await shows(finishedIn('jobs.dead'), ['a', null, null, 'd', null])
}, 240_000)

test('jobs can expire only from level 8 on, and those that 0.6.0 stored never do', async () => {
  const postgresUrl = process.env['SLUICE_TEST_POSTGRES_URL'] ?? ''
  const cluster = await MixedCluster.start(releasedBuild('0.6.0'), postgresUrl, 1)
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => sluice.close())
  const publishLate = () => sluice.publish('codes', 'late', { expiresAt: new Date('2001-01-01') })
  await sluice.publish('codes', 'old', { headers: { 'expires-at': '1', 'x-sluice.deadline': '1' } })
  await expect(sluice.publish('codes', 'old', { headers: { 'sluice.deadline': '1' } })).rejects.toThrow(
    'reserved',
  )
  await expect(publishLate()).rejects.toThrow('expires_at')

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await cluster.up(currentBuild())
  await expect(publishLate()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 8 }), WAIT_MS)
  await publishLate()
  await sluice.publish('codes', 'new')
  const started: string[] = []
  for await (const { text } of sluice.subscribe('codes', { group: 'workers' }))
    if (started.push(text) === 2) break
  expect(started).toEqual(['old', 'new'])
}, 240_000)

test('from level 9 on, retention deletes the jobs that 0.7.0 has expired, but not its failures', async () => {
  const postgresUrl = process.env['SLUICE_TEST_POSTGRES_URL'] ?? ''
  const cluster = await MixedCluster.start(releasedBuild('0.7.0'), postgresUrl, 1)
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => sluice.close())
  const stores = (values: readonly string[]) =>
    eventually(async () => {
      const query = `SELECT value FROM messages WHERE topic LIKE 'codes%' ORDER BY topic, message_offset`
      expect((await sluice.request('POST', '/broker/1/sql', { query }))['rows']).toEqual(
        [...values, ...values].map((value) => [value]),
      )
    }, WAIT_MS)
  const setRetention = () => sluice.request('PATCH', '/groups/workers', { expired_retention_ms: 1000 })
  await sluice.createTopic('codes', { partitions: 1, retentionAckedMs: 1 })
  const stop = new AbortController()
  const failing = sluice.work(
    'codes',
    { maxDeliveries: 1, onError: () => undefined, signal: stop.signal },
    () => {
      throw new Error('expired')
    },
  )
  await sluice.publish('codes', 'failed')
  await stores(['failed'])
  await sluice.publish('codes', 'late', { expiresAt: new Date('2001-01-01') })
  await stores(['failed', 'late'])
  stop.abort()
  await failing

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  const env = { BROKER_RETENTION_CHECK_MS: '100', BROKER_RETENTION_ACKED_MS_MIN: '0' }
  await Promise.all(cluster.processes().map((one) => one.start(currentBuild(), env)))
  await expect(setRetention()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 9 }), WAIT_MS)
  await setRetention()
  await stores(['failed'])
}, 240_000)

test('the discards and cancellations of 0.8.0 stay, and from level 10 on, a discard changes no other job', async () => {
  const postgresUrl = process.env['SLUICE_TEST_POSTGRES_URL'] ?? ''
  const cluster = await MixedCluster.start(releasedBuild('0.8.0'), postgresUrl, 1)
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => sluice.close())
  const stores = (query: string, rows: readonly object[]) =>
    eventually(async () => expect(await cluster.query(1, query)).toEqual(rows), WAIT_MS)
  await sluice.createTopic('bills', { partitions: 1 })
  await sluice.queue('bills').create({ maxDeliveries: 1 })
  const states = Array.from({ length: 160 }, (_, i): string => (i % 2 === 0 ? 'completed' : 'failed'))
  const jobs = (await Promise.all(states.map((state) => sluice.publish('bills', state)))).map((receipt) =>
    sluice.job(receipt),
  )
  const keepsStates = () =>
    eventually(
      async () =>
        expect(await Promise.all(jobs.map(async (job) => (await job.status()).state))).toEqual(states),
      WAIT_MS,
    )
  const discard = async (offset: number): Promise<void> => {
    expect(await jobs[offset]!.discard()).toMatchObject({ discarded: true })
    states[offset] = 'unknown'
  }
  await jobs[4]!.cancel()
  states[4] = 'cancelled'
  const stop = new AbortController()
  const working = sluice.work('bills', { concurrency: 50, signal: stop.signal }, (message) => {
    if (message.text === 'failed') message.nack()
  })
  await keepsStates()
  stop.abort()
  await working
  await discard(1)
  await stores('SELECT outcomes FROM job_outcomes', [{ outcomes: '16' }])

  const restart = async (): Promise<void> => {
    await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
    await cluster.up(currentBuild())
    await keepsStates()
  }
  await restart()
  await discard(3)
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 10 }), WAIT_MS)
  for (let offset = 5; offset < jobs.length; offset += 2) await discard(offset)
  await stores(
    'SELECT outcomes FROM job_outcomes WHERE discarded < 0 ORDER BY first_offset',
    ['16', '0', '0', '0', '0'].map((outcomes) => ({ outcomes })),
  )
  await restart()
}, 240_000)
