import { execFile } from 'node:child_process'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import { type Build, currentBuild, releasedBuild, RELEASES } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { ROOT } from '../packaging/documented-code.js'
import { POSTGRES_URL } from './mixed-checks.js'

const WITH_BULLMQ = RELEASES.filter(({ featureLevel }) => featureLevel >= 10)
const APPLICATION = path.join(ROOT, 'e2e/dist/harness/mixed/bullmq-application.js')
const DAY_MS = 86_400_000
const WAIT_MS = 120_000

const WRITTEN = {
  jobs: {
    waiting: { state: 'waiting', id: expect.stringMatching(/^shop\.mail-b9f167c762ba\.1:\d+:\d+$/) },
    updated: { state: 'waiting', id: 'updated', data: { to: 'another' } },
    deduplicated: { state: 'waiting', deduplicationId: 'once' },
    urgent: { state: 'prioritized', priority: 1 },
    routine: { state: 'prioritized', priority: 9 },
    postponed: { state: 'delayed', delay: 2 * DAY_MS },
    retrying: { state: 'delayed', attemptsMade: 1, delay: 3 * DAY_MS },
    report: { state: 'delayed', data: { pages: 2 } },
    sent: { state: 'completed', returnvalue: { sent: true }, logs: ['first', 'second'] },
    large: { state: 'completed', returnvalue: 'x'.repeat(70_000) },
    jammed: {
      state: 'failed',
      failedReason: 'no paper',
      progress: { page: 3 },
      stacktrace: [expect.stringContaining('no paper')],
    },
  },
  reappeared: [],
  counts: { waiting: 3, prioritized: 2, delayed: 3, active: 0, completed: 2, failed: 1 },
  isPaused: true,
  meta: { max: 500, duration: 1000 },
  schedulers: [
    { key: 'monthly', every: 30 * DAY_MS, template: { data: { pages: 2 }, opts: { attempts: 3 } } },
  ],
}

let cluster: MixedCluster

afterEach(() => cluster.destroy())

async function run(build: Pick<Build, 'root'>, step: string): Promise<unknown> {
  const args = [APPLICATION, build.root, `http://127.0.0.1:${cluster.loadBalancer.plan.port}`, step]
  return JSON.parse((await promisify(execFile)(process.execPath, args, { timeout: WAIT_MS })).stdout)
}

test.each(WITH_BULLMQ)(
  'a BullMQ queue of version $version opens whole before and after the level is raised, and its jobs run once',
  async ({ version, featureLevel }) => {
    const [released, current] = [releasedBuild(version), { root: ROOT }]
    cluster = await MixedCluster.start(released, POSTGRES_URL, 1)
    await run(released, 'write')
    const written = await run(released, 'read')
    expect(written).toMatchObject(WRITTEN)
    expect(await run(current, 'read')).toEqual(written)

    await cluster.stop()
    await cluster.up(currentBuild())
    expect((await cluster.api.get('/settings')).body['feature_level']).toBe(featureLevel)
    for (const backend of [current, released]) expect(await run(backend, 'read')).toEqual(written)

    await eventually(() => cluster.api.must('PATCH', '/settings', { feature_level: FEATURES.max }), WAIT_MS)
    for (const backend of [current, released]) expect(await run(backend, 'read')).toEqual(written)

    const received = (await run(current, 'finish')) as unknown[]
    // A job without a priority precedes those with one.
    expect(received.splice(-2)).toEqual([
      ['urgent', { to: 'urgent' }, 0],
      ['routine', { to: 'routine' }, 0],
    ])
    expect(received.sort()).toEqual([
      ['deduplicated', {}, 0],
      ['jammed', { to: 'jammed' }, 1],
      ['postponed', { to: 'postponed' }, 0],
      ['retrying', { to: 'retrying' }, 1],
      ['updated', { to: 'another' }, 0],
      ['waiting', {}, 0],
    ])
  },
  400_000,
)
