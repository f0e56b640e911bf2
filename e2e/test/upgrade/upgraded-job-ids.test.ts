import path from 'node:path'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import type * as Client from '@sluice/client'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { currentBuild, type Release, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const WAIT_MS = 60_000
const DAY_MS = 86_400_000
const WITH_BASE = /^ticket:\d{15}\./
const OLD_TOPIC = 'reminders'
const STEPS = ['moved before', 'cancelled before', 'moved', 'cancelled', 'released'] as const
const kindsOf = (label: string) => [{}, { scheduleId: `named ${label}` }, { dedupKey: `keyed ${label}` }]

const closers = new Closers()
let cluster: MixedCluster
let sluice: Client.Sluice
const oldJobs: {
  readonly step: (typeof STEPS)[number]
  readonly job: Client.Job
  readonly kind: { readonly scheduleId?: string; readonly dedupKey?: string }
}[] = []

async function connect(version: Release['version']): Promise<Client.Sluice> {
  const library = path.join(releasedBuild(version).root, 'libs/client/dist/index.js')
  const { Sluice } = (await import(library)) as typeof Client
  const client = new Sluice(`http://127.0.0.1:${cluster.loadBalancer.plan.port}`, { timeoutMs: WAIT_MS })
  closers.add('client', () => client.close())
  return client
}

/** Runs jobs with the library of 0.8.0, the first to have `receiptId`, which becomes their result. */
async function run(topic: string, count: number): Promise<void> {
  const done = new AbortController()
  let leftCount = count
  await sluice.work(topic, { results: true, signal: done.signal }, ({ receiptId }) => {
    if (--leftCount === 0) done.abort()
    return receiptId
  })
}

beforeAll(async () => {
  cluster = await MixedCluster.start(releasedBuild('0.8.0'), process.env['SLUICE_TEST_POSTGRES_URL'] ?? '', 1)
  closers.add('cluster', () => cluster.destroy())
  sluice = await connect('0.8.0')
  await sluice.queue(OLD_TOPIC).create()
  for (const step of STEPS)
    for (const kind of kindsOf(step)) {
      const job = sluice.job(await sluice.publish(OLD_TOPIC, step, { ...kind, delayMs: DAY_MS }))
      if (step === 'moved before') await job.reschedule({ delayMs: 2 * DAY_MS })
      if (step === 'cancelled before') await job.cancel()
      oldJobs.push({ step, job, kind })
    }
  await Promise.all(cluster.processes().map((one) => one.stop('SIGKILL')))
  await Promise.all(cluster.processes().map((one) => one.start(currentBuild())))
  await eventually(() => sluice.request('PATCH', '/settings', { feature_level: 10 }), WAIT_MS)
}, 240_000)
afterAll(() => closers.closeAll())

test('the delayed jobs of 0.8.0 keep their ids at level 10, through moves, cancellations and releases', async () => {
  const fresh = sluice.job(await sluice.publish(OLD_TOPIC, 'new', { delayMs: 0, dedupKey: 'new' }))
  expect(fresh.id).toMatch(WITH_BASE)
  const running = [fresh]
  for (const { step, job, kind } of oldJobs) {
    const { id } = job
    expect(id).not.toMatch(WITH_BASE)
    if (step === 'moved') await job.reschedule({ delayMs: 2 * DAY_MS })
    if (step === 'cancelled') await job.cancel()
    const state = step.startsWith('cancelled') ? 'cancelled' : 'delayed'
    expect([await job.status(), (await job.data()).text]).toMatchObject([{ id, state }, step])
    if (state === 'cancelled') continue
    const again = 'dedupKey' in kind ? sluice.job(await sluice.publish(OLD_TOPIC, 'again', kind)) : job
    expect(again.id).toBe(id)
    await job.promote()
    running.push(job)
  }
  await run(OLD_TOPIC, running.length)
  expect(await Promise.all(running.map((job) => job.result()))).toEqual(running.map(({ id }) => id))
}, 120_000)

test.each(['0.5.0', '0.6.0', '0.7.0', '0.8.0'] as const)(
  "the library of %s gives its user the handler's receipt id, which finds the job",
  async (version) => {
    const released = await connect(version)
    const topic = `released-${version.replaceAll('.', '-')}`
    await sluice.queue(topic).create()
    // Before 0.7.0, a delayed job needed a dedup key.
    const kinds = kindsOf('job').slice(version < '0.7.0' ? -1 : 0)
    const deliverAt = Date.now()
    // Messages that differ only in their position share a request, and must not share an entry of its response.
    const options = [...kinds, ...(version < '0.7.0' ? [] : [{}, {}])]
    const receipts = await Promise.all(
      options.map((kind) => released.publish(topic, 'm', { ...kind, deliverAt })),
    )
    const ids = receipts.map((receipt) => released.job(receipt).id)
    expect(ids).toEqual(options.map(() => expect.stringMatching(WITH_BASE)))
    await run(topic, ids.length)
    expect(await Promise.all(ids.map((id) => released.job({ topic, id }).result()))).toEqual(ids)

    const later = released.job(await released.publish(topic, 'm', { dedupKey: 'later', delayMs: DAY_MS }))
    expect(await later.cancel()).toMatchObject({ id: later.id, state: 'cancelled' })
  },
  120_000,
)
