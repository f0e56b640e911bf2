/** Starts each kind of worker as the manual shows it. Its handler posts the job to an endpoint, and ends with the response.
 * It first nacks a job whose name ends with `nacked`. */
import path from 'node:path'
import type { WORKER_KINDS } from '../../../src/checks/worker-promises.js'
import { CLI } from '../../../src/harness/cli-program.js'
import { CLIENT, PYTHON } from '../python.js'

export interface WorkerPlan {
  readonly url: string
  readonly endpoint: string
  /** In the order of their priority. */
  readonly topics: readonly string[]
  readonly concurrency: number
  readonly isStrict?: true
  /** Turns prefetching on in a worker for which it is optional. */
  readonly prefetches?: true
  readonly timeLimitMs?: number
  readonly stopTimeoutMs?: number
  /** Gives a Python worker an `async` handler. */
  readonly isAsync?: true
  /** The hooks read the job's state, and run a job of their own at the endpoint, such as `slow completed: completed`. */
  readonly hasHooks?: true
}

export type Adapter = (plan: WorkerPlan) => {
  readonly command: readonly string[]
  readonly env?: NodeJS.ProcessEnv
  /** The worker has no `stopTimeoutMs`, and only a second signal interrupts its jobs. */
  readonly needsSecondSignal?: true
}

const PROGRAMS = path.join(CLIENT, 'tests/programs')

const NODE_WORKER = `
  import { Sluice } from '@sluice/client'
  const { url, endpoint, topics, concurrency, isStrict, timeLimitMs, stopTimeoutMs = 15_000, hasHooks } = JSON.parse(process.env.PLAN)
  const post = (name, message, signal) => {
    const job = { message: name, delivery_count: message.deliveryCount, is_last_attempt: message.isLastAttempt }
    const headers = { 'content-type': 'application/json', connection: 'close' }
    return fetch(endpoint, { method: 'POST', headers, body: JSON.stringify(job), signal })
  }
  const hook = (event) => async (message) => {
    const { state } = await sluice.job(message).status()
    await post(message.text + ' ' + event + ': ' + state, message)
    await sluice.publish(message.topic + '-events', event)
  }
  const sluice = new Sluice(url, hasHooks ? { onCompleted: hook('completed'), onFailed: hook('failed') } : {})
  process.once('SIGTERM', () => void sluice.close({ timeoutMs: stopTimeoutMs }))
  const weights = Object.fromEntries(topics.map((topic, index) => [topic, isStrict ? topics.length - index : 1]))
  await sluice.work(weights, { concurrency, strict: isStrict, handlerTimeoutMs: timeLimitMs }, async (message) => {
    if (message.text.endsWith('nacked')) message.nack()
    const response = await post(message.text, message, message.signal)
    if (!response.ok) throw new Error('The endpoint has failed.')
  })`

export const ADAPTERS: Readonly<Record<keyof typeof WORKER_KINDS, Adapter>> = {
  node: (plan) => ({
    command: [process.execPath, '--input-type=module', '--eval', NODE_WORKER],
    env: { PLAN: JSON.stringify(plan) },
  }),
  threads: (plan) => ({
    command: [PYTHON, path.join(PROGRAMS, 'contract_jobs.py')],
    env: { PLAN: JSON.stringify(plan) },
  }),
  processes: (plan) => ({
    command: [
      PYTHON,
      '-m',
      'sluice',
      'worker',
      'contract_jobs',
      '--processes',
      String(plan.concurrency),
      ...(plan.prefetches ? ['--prefetch', '16'] : []),
      ...(plan.stopTimeoutMs === undefined ? [] : ['--shutdown-timeout', String(plan.stopTimeoutMs / 1000)]),
    ],
    env: {
      PLAN: JSON.stringify(plan),
      PYTHONPATH: [path.join(CLIENT, 'src'), PROGRAMS].join(path.delimiter),
    },
  }),
  forward: ({ url, endpoint, topics, concurrency, timeLimitMs = 3_600_000 }) => {
    const flags = { url, to: endpoint, group: 'workers', concurrency, timeout: `${timeLimitMs}ms` }
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    return { command: [process.execPath, CLI, 'forward', topics[0]!, ...args], needsSecondSignal: true }
  },
}
