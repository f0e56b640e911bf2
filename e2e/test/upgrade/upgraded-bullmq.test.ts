import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { afterEach, expect, test } from '@jest/globals'
import { topicOf } from '@sluice/bullmq'
import { eventually } from '@sluice/foundation/testing'
import { FEATURES } from '@sluice/metadata'
import { type Build, currentBuild, releasedBuild } from '../../src/harness/mixed/build.js'
import { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'
import { ROOT } from '../packaging/documented-code.js'
import { POSTGRES_URL } from './mixed-checks.js'

/** The current libraries are not in the root of `currentBuild()`, which has only the bundles. */
const CURRENT = { root: ROOT }
const APPLICATION = path.join(ROOT, 'e2e/dist/harness/mixed/bullmq-application.js')
const DAY_MS = 86_400_000
const WAIT_MS = 120_000
const TEST_MS = 400_000

const WRITTEN = {
  jobs: {
    waiting: { state: 'waiting' },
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
  isRateLimited: true,
  meta: { max: 500, duration: 1000 },
  schedulers: [
    { key: 'monthly', every: 30 * DAY_MS, template: { data: { pages: 2 }, opts: { attempts: 3 } } },
  ],
}

let cluster: MixedCluster

afterEach(() => cluster.destroy())

type Backend = Pick<Build, 'root'>

async function run(backend: Backend, queue: string, step: string): Promise<unknown> {
  const args = [APPLICATION, backend.root, `http://127.0.0.1:${cluster.loadBalancer.plan.port}`, queue, step]
  return JSON.parse((await promisify(execFile)(process.execPath, args, { timeout: WAIT_MS })).stdout)
}

/** Fills a queue, and returns what the same backend then shows of it. */
async function write(backend: Backend, queue: string): Promise<unknown> {
  await run(backend, queue, 'write')
  const written = await run(backend, queue, 'read')
  expect(written).toMatchObject(WRITTEN)
  expect(written).toHaveProperty('jobs.waiting.id', expect.stringContaining(`${topicOf(queue, 'shop')}.1:`))
  return written
}

async function expectEachJobRunsOnce(queue: string): Promise<void> {
  const { received, settings } = (await run(CURRENT, queue, 'finish')) as {
    received: unknown[]
    settings: object
  }
  expect(settings).toMatchObject({ rate_limit: 2000 })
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
    ['reused', 'cleaned', 0],
    ['reused', 'removed-completed', 0],
    ['reused', 'removed-failed', 0],
    ['reused', 'removed-waiting', 0],
    ['reused', 'ruled-out', 0],
    ['reused', 'self-removed', 0],
    ['updated', { to: 'another' }, 0],
    ['waiting', {}, 0],
  ])
}

async function restartAs(build: Build, featureLevel: number): Promise<void> {
  await cluster.stop()
  await cluster.up(build)
  expect((await cluster.api.get('/settings')).body['feature_level']).toBe(featureLevel)
}

async function raiseTo(featureLevel: number): Promise<void> {
  await eventually(() => cluster.api.must('PATCH', '/settings', { feature_level: featureLevel }), WAIT_MS)
}

/** Returns the keys of the notes that a queue has, without the deleted ones. */
async function noteKeysOf(queue: string): Promise<string[]> {
  const target = `/topics/${topicOf(queue, 'shop')}.bullmq-notes/messages?partition=1&offset=0&max_messages=1000`
  const messages = (await cluster.api.must('GET', target))['messages'] as { key: string; tombstone?: true }[]
  const latest = new Map(messages.map(({ key, tombstone }) => [key, tombstone]))
  return [...latest.keys()].filter((key) => latest.get(key) === undefined)
}

/** Checks that the notes have every row of the backend's table, such as `data/<job>`, and no other. */
function expectEveryKindOfNote(keys: readonly string[]): void {
  const table = readFileSync(path.join(ROOT, 'libs/bullmq/src/queue/note-table.ts'), 'utf8')
  const rows = Array.from(table.matchAll(/'([^']+)':\s+note\b/g), ([, row]) => row!)
  const rowOf = (key: string): string =>
    rows.includes(key) ? key : (rows.find((row) => row.startsWith(`${key.split('/')[0]!}/<`)) ?? key)
  expect(new Set(keys.map(rowOf))).toEqual(new Set(rows))
}

test(
  'a BullMQ queue of version 0.9.0 opens whole at the first start of this build, and its jobs run once',
  async () => {
    const released = releasedBuild('0.9.0')
    cluster = await MixedCluster.start(released, POSTGRES_URL, 1)
    const written = await write(released, 'mail')

    await restartAs(currentBuild(), FEATURES.max)
    for (const backend of [CURRENT, releasedBuild('0.10.0')])
      expect(await run(backend, 'mail', 'read')).toEqual(written)
    await expectEachJobRunsOnce('mail')
  },
  TEST_MS,
)

test(
  'BullMQ queues of version 0.10.0 with every kind of note open whole before and after the raise, and their jobs run once',
  async () => {
    const released = releasedBuild('0.10.0')
    // Version 0.10.0 hides jobs only at level 10, at which only 0.9.0 creates a cluster.
    cluster = await MixedCluster.start(releasedBuild('0.9.0'), POSTGRES_URL, 1)
    await restartAs(released, 10)
    const hiding = await write(released, 'hiding')
    await raiseTo(11)
    await eventually(async () => {
      const { body } = await cluster.api.get(`/topics/${topicOf('hiding', 'shop')}`)
      expect(body['feature_level']).toBe(11)
    })
    const mail = await write(released, 'mail')
    expectEveryKindOfNote([...(await noteKeysOf('hiding')), ...(await noteKeysOf('mail'))])
    expect(await run(CURRENT, 'mail', 'read')).toEqual(mail)

    const expectWhole = async (): Promise<void> => {
      // The current backend is the first to meet the hidden jobs at level 11.
      for (const backend of [CURRENT, released])
        expect(await Promise.all([run(backend, 'hiding', 'read'), run(backend, 'mail', 'read')])).toEqual([
          hiding,
          mail,
        ])
    }
    await restartAs(currentBuild(), 11)
    await expectWhole()
    await raiseTo(FEATURES.max)
    await expectWhole()
    await Promise.all(['hiding', 'mail'].map(expectEachJobRunsOnce))
  },
  TEST_MS,
)
