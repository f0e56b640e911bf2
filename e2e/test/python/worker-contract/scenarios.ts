import { setTimeout as delay } from 'node:timers/promises'
import { expect } from '@jest/globals'
import { endedWithin } from '@sluice/foundation'
import type { WorkerPromise } from '../../../src/checks/worker-promises.js'
import type { Stage } from './stage.js'

/** Long enough for a worker on a busy machine to extend it. */
const LEASE_MS = 6000
const KUBERNETES_GRACE_MS = 30_000
/** How long a job may stay leased to a busy worker, on a busy machine. */
const RELEASE_MS_MAX = 10_000

const all = (state: string, names: readonly string[]): string[] => names.map(() => state)

/** Returns once the worker has handled a later job of each topic. */
async function passBy(stage: Stage): Promise<void> {
  await stage.outcomesOf(await stage.publishWaiting('later'))
}

/** A worker that keeps the jobs fails a later assertion, which says more than a timeout. */
async function awaitRelease(stage: Stage, names: readonly string[]): Promise<void> {
  await stage
    .until(async () => !(await stage.statesOf(names)).includes('active'), RELEASE_MS_MAX)
    .catch(() => undefined)
}

const startedAmong = (stage: Stage, names: readonly string[]): string[] =>
  names.filter((name) => stage.names.includes(name))

export const SCENARIOS: Readonly<Record<WorkerPromise, (stage: Stage) => Promise<void>>> = {
  async cancelledWhileWaiting(stage) {
    await stage.open({ lease_ms: 3_600_000 })
    const { slow } = await stage.startBusyWorker()
    const waiting = await stage.publishWaiting()
    for (const name of waiting) await stage.job(name).cancel()
    await stage.letReact()
    slow.end()
    const outcomes = await stage.outcomesOf(waiting)
    await passBy(stage)
    expect({ startedAfterCancellation: startedAmong(stage, waiting) }).toEqual({
      startedAfterCancellation: [],
    })
    expect(outcomes).toEqual(all('cancelled', waiting))
  },

  async cancelledWhileRunning(stage) {
    await stage.open({ lease_ms: LEASE_MS })
    const { slow } = await stage.startBusyWorker()
    await stage.job('slow').cancel()
    await stage.until(() => slow.hasEnded)
    expect(await stage.outcomesOf(['slow'])).toEqual(['cancelled'])
    await passBy(stage)
    expect(stage.names.filter((name) => name === 'slow')).toHaveLength(1)
  },

  async pause(stage) {
    await stage.open()
    const { slow } = await stage.startBusyWorker()
    const waiting = await stage.publishWaiting()
    await stage.switchGroup('pause')
    await awaitRelease(stage, waiting)
    slow.end()
    expect(await stage.outcomesOf(['slow'])).toEqual(['completed'])
    await stage.letReact()
    expect({ startedWhilePaused: startedAmong(stage, waiting) }).toEqual({ startedWhilePaused: [] })
    await stage.switchGroup('resume')
    expect(await stage.outcomesOf(waiting)).toEqual(all('completed', waiting))
  },

  async expiry(stage) {
    await stage.open()
    const { slow } = await stage.startBusyWorker()
    const waiting = await stage.publishWaiting('waiting', { expiresInMs: 500 })
    slow.end()
    expect(await stage.outcomesOf(waiting)).toEqual(all('failed', waiting))
    expect(stage.names).toEqual(['slow'])
  },

  async sharing(stage) {
    await stage.open()
    await stage.startBusyWorker()
    const waiting = await stage.publishWaiting()
    stage.startWorker()
    await passBy(stage)
    await awaitRelease(stage, waiting)
    await stage.letReact()
    const keptByBusyWorker = waiting.filter((name) => !stage.names.includes(name))
    expect({ keptByBusyWorker }).toEqual({ keptByBusyWorker: [] })
    expect(stage.attempts.filter(({ count }) => count > 1)).toEqual([])
  },

  async kill(stage) {
    await stage.open({ lease_ms: LEASE_MS, max_deliveries: 1 })
    const { worker } = await stage.startBusyWorker()
    const waiting = await stage.publishWaiting()
    await awaitRelease(stage, waiting)
    await worker.kill('SIGKILL')
    stage.startWorker()
    expect(await stage.outcomesOf(['slow'])).toEqual(['failed'])
    const outcomes = await stage.outcomesOf(waiting)
    const failedWithoutStarting = waiting.filter((_, index) => outcomes[index] !== 'completed')
    expect({ failedWithoutStarting }).toEqual({ failedWithoutStarting: [] })
  },

  async stop(stage) {
    await stage.open({ lease_ms: 3_600_000 })
    const { worker, slow } = await stage.startBusyWorker()
    const waiting = await stage.publishWaiting()
    const stopped = worker.kill('SIGTERM')
    await stage.letReact()
    stage.startWorker()
    await stage.outcomesOf(waiting)
    expect(slow.hasEnded).toBe(false)
    slow.end()
    expect(await stopped).toBe(0)
    expect(await stage.statesOf(['slow', ...waiting])).toEqual(all('completed', stage.names))
    expect(stage.attempts.map(({ count }) => count)).toEqual([1, 1, 1, 1])
  },

  async stopDuringOutage(stage) {
    await stage.open()
    const { worker, slow } = await stage.startBusyWorker()
    stage.cutOff()
    slow.end()
    await stage.letReact()
    const stopped = worker.kill('SIGTERM')
    let code: number | null | undefined
    await endedWithin([stopped.then((ended) => (code = ended))], KUBERNETES_GRACE_MS)
    expect({ code }).toEqual({ code: 0 })
  },

  async longJob(stage) {
    await stage.open({ lease_ms: LEASE_MS })
    const { slow } = await stage.startBusyWorker()
    stage.startWorker()
    await passBy(stage)
    await delay(1.5 * LEASE_MS)
    slow.end()
    expect(await stage.outcomesOf(['slow'])).toEqual(['completed'])
    expect(stage.attempts.filter(({ name }) => name === 'slow')).toEqual([slow])
  },

  async timeLimit(stage) {
    await stage.open({ lease_ms: 3_600_000, max_deliveries: 2 })
    stage.startWorker({ timeLimitMs: 2000 })
    await stage.publish('slow')
    expect(await stage.outcomesOf(['slow'])).toEqual(['failed'])
    expect(stage.attempts.map(({ count }) => count)).toEqual([1, 2])
    await stage.until(() => stage.attempts.every(({ hasEnded }) => hasEnded))
  },

  async errorAfterNack(stage) {
    await stage.open({ max_deliveries: 1 })
    stage.startWorker()
    await stage.publish('slow nacked')
    const nacked = await stage.started('slow nacked')
    nacked.end('failed')
    expect(await stage.outcomesOf(['slow nacked'])).toEqual(['failed'])
    expect((await stage.job('slow nacked').status()).error).toContain('The endpoint has failed.')
  },

  async timeoutAfterNack(stage) {
    await stage.open({ max_deliveries: 1 })
    const worker = stage.startWorker({ timeLimitMs: 500 })
    await stage.publish('slow nacked')
    expect(await stage.outcomesOf(['slow nacked'])).toEqual(['failed'])
    expect((await stage.job('slow nacked').status()).error).toContain('still running after')
    await stage.until(() => worker.output.includes('still running after'))
  },

  async hooks(stage) {
    await stage.open({ max_deliveries: 1 })
    const worker = stage.startWorker({ hasHooks: true })
    await stage.publish('slow bad')
    const bad = await stage.started('slow bad')
    bad.end('failed')
    const onFailed = await stage.started('slow bad failed: failed')
    onFailed.end()
    await stage.publish('slow good')
    const good = await stage.started('slow good')
    const stopped = worker.kill('SIGTERM')
    good.end()
    const onCompleted = await stage.started('slow good completed: completed')
    await stage.letReact()
    onCompleted.end()
    expect(await stopped).toBe(0)
    expect([onFailed.isLast, await stage.events()]).toEqual([true, ['failed', 'completed']])
  },

  async order(stage) {
    await stage.open({ order: 'key' })
    stage.startWorker({ concurrency: 2 })
    for (const name of ['slow', 'second', 'third']) await stage.publish(name, 0, { key: 'ada' })
    const first = await stage.started('slow')
    await stage.publish('other', 0, { key: 'bob' })
    await stage.outcomesOf(['other'])
    first.end('failed')
    const retry = await stage.started('slow', 2)
    await stage.letReact()
    retry.end()
    await stage.outcomesOf(['third'])
    expect(stage.names).toEqual(['slow', 'other', 'slow', 'second', 'third'])
    expect(stage.attempts.slice(2).flatMap(({ beside }) => beside)).toEqual([])
  },

  async lastAttempt(stage) {
    await stage.open({ max_deliveries: 2 })
    const { slow } = await stage.startBusyWorker()
    slow.end('failed')
    const last = await stage.started('slow', 2)
    last.end('failed')
    expect(await stage.outcomesOf(['slow'])).toEqual(['failed'])
    expect(stage.attempts.map(({ isLast }) => isLast)).toEqual([false, true])
  },

  async isolation(stage) {
    await stage.open({ lease_ms: LEASE_MS, max_deliveries: 2 })
    const { worker } = await stage.startBusyWorker()
    stage.startWorker({ concurrency: 2 })
    await stage.publish('slow bystander', 1)
    const bystander = await stage.started('slow bystander')
    await worker.kill('SIGKILL')
    await stage.until(
      async () => (await stage.statesOf(['slow']))[0] !== 'active' || stage.attempts.length > 2,
    )
    await stage.letReact()
    bystander.end()
    const last = await stage.started('slow', 2)
    const waiting = await stage.publishWaiting()
    last.end()
    await stage.outcomesOf(waiting)
    expect(
      stage.attempts
        .slice(2)
        .filter(({ name, beside }) => (name === 'slow' ? beside.length > 0 : beside.includes('slow'))),
    ).toEqual([])
  },

  async jobPriority(stage) {
    await stage.open()
    const { slow } = await stage.startBusyWorker()
    const priorities = { low: -1, plain: 0, first: 7, second: 7 }
    for (const [name, priority] of Object.entries(priorities)) await stage.publish(name, 0, { priority })
    await stage.letReact()
    await awaitRelease(stage, Object.keys(priorities))
    slow.end()
    await stage.outcomesOf(Object.keys(priorities))
    expect(stage.names).toEqual(['slow', 'first', 'second', 'plain', 'low'])
  },

  async jobAttempts(stage) {
    await stage.open({ max_deliveries: 2, retry_delay_ms: 3_600_000 })
    stage.startWorker()
    for (const maxDeliveries of [1, 3]) {
      const name = `slow ${maxDeliveries}`
      await stage.publish(name, 0, { maxDeliveries, retryDelayMs: 0 })
      for (let count = 1; count <= maxDeliveries; count++) (await stage.started(name, count)).end('failed')
      expect(await stage.outcomesOf([name])).toEqual(['failed'])
    }
    expect(stage.attempts.map(({ isLast }) => isLast)).toEqual([true, false, false, true])
  },

  async singleAttempt(stage) {
    await stage.open({ lease_ms: LEASE_MS })
    await Promise.all(Array.from({ length: 30 }, (_, index) => stage.publish(`fast-${index}`)))
    await stage.publish('slow')
    const waiting = ['waiting-0', 'waiting-1', 'waiting-2']
    for (const name of waiting) await stage.publish(name, 0, { maxDeliveries: 1 })
    const worker = stage.startWorker({ prefetches: true })
    await stage.started('slow')
    await worker.kill('SIGKILL')
    stage.startWorker({ concurrency: 2 })
    expect(await stage.outcomesOf(waiting)).toEqual(all('completed', waiting))
  },

  async singleAttemptsTogether(stage) {
    await stage.open()
    stage.startWorker({ concurrency: 3 })
    for (const [topic, name] of ['slow 0', 'slow 1', 'slow 2'].entries()) {
      await stage.publish(name, topic, { maxDeliveries: 1 })
      await stage.started(name)
    }
    expect(stage.attempts.map(({ beside }) => beside.length)).toEqual([0, 1, 2])
  },

  async stalls(stage) {
    await stage.open({ lease_ms: LEASE_MS, max_deliveries: 1, max_stalls: 1 })
    await stage.publish('slow')
    for (const count of [1, 2]) {
      const worker = stage.startWorker()
      await stage.started('slow', count)
      await worker.kill('SIGKILL')
    }
    stage.startWorker()
    expect(await stage.outcomesOf(['slow'])).toEqual(['failed'])
    expect(stage.attempts.map(({ count }) => count)).toEqual([1, 1])
  },

  async stopTimeout(stage) {
    await stage.open({ lease_ms: LEASE_MS, max_deliveries: 1, max_stalls: 1 })
    const names = ['slow 0', 'slow 1']
    const first = stage.startWorker({ concurrency: 2, stopTimeoutMs: 200, hasHooks: true })
    for (const [topic, name] of names.entries()) {
      await stage.publish(name, topic)
      await stage.started(name)
    }
    await stage.interrupt(first)
    const states = await stage.statesOf(names)
    expect({ failedByStop: names.filter((_, index) => states[index] === 'failed') }).toEqual({
      failedByStop: [],
    })
    // A hook would appear as another job.
    expect(stage.names).toEqual(names)

    const second = stage.startWorker({ stopTimeoutMs: 200 })
    await stage.until(() => stage.attempts.length === 3)
    const completed = stage.attempts[2]!
    completed.end()
    await stage.until(() => stage.attempts.length === 4)
    await stage.interrupt(second)
    stage.startWorker()
    expect(await stage.outcomesOf([completed.name, stage.names[3]!])).toEqual(['completed', 'failed'])
    expect(stage.attempts.map(({ count }) => count)).toEqual([1, 1, 1, 1])
  },

  async severalTopics(stage) {
    await stage.open()
    const { slow } = await stage.startBusyWorker()
    const backlog = Array.from({ length: 200 }, (_, index) => `backlog-${index}`)
    await Promise.all(backlog.map((name) => stage.publish(name)))
    await stage.publish('rare', 1)
    await stage.letReact()
    slow.end()
    await stage.started('rare')
    expect(stage.names.indexOf('rare')).toBeLessThan(backlog.length / 2)
  },

  async priorities(stage) {
    await stage.open()
    for (const name of ['bulk-1', 'bulk-2']) await stage.publish(name, 1)
    for (const name of ['urgent-1', 'urgent-2']) await stage.publish(name, 0)
    stage.startWorker({ isStrict: true })
    await stage.outcomesOf(['bulk-1', 'bulk-2', 'urgent-1', 'urgent-2'])
    expect(stage.names.map((name) => name.slice(0, -2))).toEqual(['urgent', 'urgent', 'bulk', 'bulk'])
  },
}
