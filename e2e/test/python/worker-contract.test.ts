/** Runs each promise of `docs/reference/workers.md` against every worker that makes it. */
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import {
  WORKER_KINDS,
  WORKER_PROMISES,
  type WorkerKind,
  type WorkerPromise,
} from '../../src/checks/worker-promises.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { releasedBuild } from '../../src/harness/mixed/build.js'
import { type Adapter, ADAPTERS, workerCommandOf } from './worker-contract/adapters.js'
import { SCENARIOS } from './worker-contract/scenarios.js'
import { Stage } from './worker-contract/stage.js'

const PROMISES = Object.keys(WORKER_PROMISES) as WorkerPromise[]

let cluster: LocalCluster

beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
})

afterAll(() => cluster.destroy())

async function play(promise: WorkerPromise, { keeps }: WorkerKind, adapter: Adapter): Promise<void> {
  const stage = new Stage(cluster.port, adapter, keeps.severalTopics === true ? 3 : 1)
  try {
    await SCENARIOS[promise](stage)
  } finally {
    await stage.close()
  }
}

// The scenarios spend most of their time waiting.
describe.each(Object.keys(WORKER_KINDS) as (keyof typeof WORKER_KINDS)[])('the worker "%s"', (name) => {
  const kind: WorkerKind = WORKER_KINDS[name]
  test.concurrent.each(PROMISES.filter((promise) => kind.keeps[promise] === true))(
    'keeps %s',
    async (promise) => {
      await expect(play(promise, kind, ADAPTERS[name])).resolves.toBeUndefined()
    },
  )
})

test.concurrent.each(['threads', 'processes'] as const)(
  'the worker "%s" keeps stopTimeout with an async handler',
  async (name) => {
    const adapter: Adapter = (plan) => ADAPTERS[name]({ ...plan, isAsync: true })
    await expect(play('stopTimeout', WORKER_KINDS[name], adapter)).resolves.toBeUndefined()
  },
)

describe('the worker command of version 0.7.0', () => {
  test.concurrent.each<[WorkerPromise, string]>([
    ['cancelledWhileWaiting', 'startedAfterCancellation'],
    ['kill', 'failedWithoutStarting'],
    ['sharing', 'keptByBusyWorker'],
    ['pause', 'startedWhilePaused'],
  ])('breaks %s', async (promise, finding) => {
    const adapter = workerCommandOf(path.join(releasedBuild('0.7.0').root, 'clients/python'))
    await expect(play(promise, WORKER_KINDS.processes, adapter)).rejects.toMatchObject({
      matcherResult: { actual: { [finding]: expect.arrayContaining(['waiting-1', 'waiting-2']) } },
    })
  })
})

test('the worker command of version 0.8.0 keeps singleAttempt', async () => {
  const adapter = workerCommandOf(path.join(releasedBuild('0.8.0').root, 'clients/python'))
  await expect(play('singleAttempt', WORKER_KINDS.processes, adapter)).resolves.toBeUndefined()
})

test('the worker command of version 0.9.0 breaks stopTimeout', async () => {
  const adapter = workerCommandOf(path.join(releasedBuild('0.9.0').root, 'clients/python'))
  await expect(play('stopTimeout', WORKER_KINDS.processes, adapter)).rejects.toMatchObject({
    matcherResult: { actual: { failedByStop: ['slow 0', 'slow 1'] } },
  })
})
