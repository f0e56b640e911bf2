import { afterAll, expect, test } from '@jest/globals'
import { Sluice, type SluiceError } from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const WAIT_MS = 60_000
const states = ['completed'] as const

const closers = new Closers()
afterAll(() => closers.closeAll())

test('the completed jobs of 0.9.0 can be discarded from level 11, and every new option fails before', async () => {
  const cluster = await MixedCluster.start(
    releasedBuild('0.9.0'),
    process.env['SLUICE_TEST_POSTGRES_URL'] ?? '',
    1,
  )
  closers.add('cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => sluice.close())
  const queue = sluice.queue('mail')
  const errors: string[] = []
  const acks: boolean[] = []
  const onError = (error: unknown) => void errors.push((error as SluiceError).code)
  void sluice.work('mail', { maxDeliveries: 1, onError }, async (message) => {
    if (message.text === 'fails') message.nack()
    else if (message.text === 'plain') message.ack()
    else acks.push(await message.ackAndWait({ result: 7, discard: message.text === 'discards' }))
  })
  const run = async (text: string, state = 'completed') => {
    const job = sluice.job(await sluice.publish('mail', text))
    await eventually(async () => expect((await job.status()).state).toBe(state), WAIT_MS)
    return job
  }
  const [plain, stored, failed] = [await run('plain'), await run('stored'), await run('fails', 'failed')]
  await failed.discard()
  const expectUnsupported = async () => {
    const calls = [
      () => stored.discard({ states }),
      () => queue.discardJobs({ all: true, states }),
      () => queue.discardJobs({ keep: 1 }),
      () => queue.discardJobs({ all: true, order: 'earliest-finished' }),
      () => queue.discardJobs({ all: true, returnJobs: true }),
    ]
    for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    errors.length = acks.length = 0
    expect(await (await run('discards')).result()).toBe(7)
    await eventually(
      () => expect([acks, errors]).toEqual([[false], expect.arrayContaining(['UNSUPPORTED_VERSION'])]),
      WAIT_MS,
    )
  }
  await expectUnsupported()

  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await Promise.all(cluster.processes().map((one) => one.start(currentBuild())))
  await expectUnsupported()

  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 11 }), WAIT_MS)
  const { jobs } = await eventually(() => queue.discardJobs({ states, keep: 2, returnJobs: true }), WAIT_MS)
  // `keep` counts the jobs without a finish time separately, so it spares the plain ack.
  expect(jobs!.map(({ id }) => id)).toEqual([stored.id])
  const oldest = await queue.discardJobs({
    all: true,
    states,
    order: 'earliest-finished',
    limit: 1,
    returnJobs: true,
  })
  expect(oldest.jobs!.map(({ id }) => id)).toEqual([plain.id])
  expect(await (await run('discards', 'unknown')).result()).toBe(7)
  expect(await queue.countJobs()).toMatchObject({ completed: { count: 2 }, failed: { count: 0 } })
}, 240_000)
