/** Runs each promise of `docs/reference/workers.md` against every worker that makes it. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals'
import {
  WORKER_KINDS,
  WORKER_PROMISES,
  type WorkerKind,
  type WorkerPromise,
} from '../../src/checks/worker-promises.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { type Adapter, ADAPTERS } from './worker-contract/adapters.js'
import { SCENARIOS } from './worker-contract/scenarios.js'
import { Stage } from './worker-contract/stage.js'

const PROMISES = Object.keys(WORKER_PROMISES) as WorkerPromise[]

let cluster: LocalCluster

beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  await cluster.retryImmediately()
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
