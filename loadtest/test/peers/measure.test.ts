import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import { DeliveryCheck } from '../../src/peers/client/delivery-check.js'
import type { Driver, Queue, WorkerOptions } from '../../src/peers/client/driver.js'
import { WorkloadRunner } from '../../src/peers/client/measure.js'
import { Payloads } from '../../src/peers/client/payloads.js'
import { allWorkloads, BULK_PUBLISH, publishWorkload, WORKERS } from '../../src/peers/workloads.js'

const POOL_BYTES = 1000
const payloads = new Payloads(100, POOL_BYTES)

interface Faults {
  readonly untilFlushed?: (messages: number) => Promise<void>
  /** Changes the backlog before it is delivered. */
  readonly tamper?: (backlog: string[]) => string[]
  readonly onStop?: (worker: WorkerOptions) => unknown
  readonly publish?: () => Promise<unknown>
}

/** Returns a runner for in-memory queues, which deliver to the worker that started last. */
function runnerWith({
  tamper = (backlog) => backlog,
  onStop,
  publish,
  ...flush
}: Faults = {}): WorkloadRunner {
  const createQueue = (): Promise<Queue> => {
    const backlog: string[] = []
    let deliver = (body: string): void => void backlog.push(body)
    return Promise.resolve({
      ...flush,
      publish: publish ?? ((body) => Promise.resolve(body).then(deliver)),
      startWorker(worker) {
        deliver = worker.handle
        for (const body of tamper(backlog.splice(0))) deliver(body)
        return Promise.resolve({
          stop: async () => {
            await onStop?.(worker)
          },
        })
      },
    })
  }
  const driver: Driver = { serverVersion: '1.2', createQueue }
  return new WorkloadRunner(driver, { stallMs: 10, poolBytes: POOL_BYTES })
}

const INSTANT = 1e-9

test.each(allWorkloads().filter(({ kind }) => kind !== 'idle'))(
  '$name measures the values that apply to it',
  async (workload) => {
    const { messages, messagesPerSecond, p50Ms } = await runnerWith().measure(workload, INSTANT)
    expect(messages).toBeGreaterThan(0)
    expect(messagesPerSecond === null).toBe(workload.kind === 'latency')
    expect(p50Ms === null).toBe(workload.kind === 'workers')
  },
)

test('a failed publish fails the workload', async () => {
  let calls = 0
  const publish = () => (++calls === 5 ? Promise.reject(new Error('disk full')) : Promise.resolve())
  await expect(runnerWith({ publish }).measure(BULK_PUBLISH, INSTANT)).rejects.toThrow(
    'a publish failed: disk full',
  )
})

test('a lost message fails the workload, even if a redelivery makes up the count', async () => {
  const runner = runnerWith({ tamper: (backlog) => [...backlog.slice(1), backlog[1]!] })
  await expect(runner.measure(WORKERS, INSTANT)).rejects.toThrow(
    '2000 publishes were acknowledged, but 1999 were handled',
  )
})

test('a message that was not published fails the workload', async () => {
  const runner = runnerWith({ tamper: (backlog) => [...backlog, payloads.bodyOf(backlog.length)] })
  await expect(runner.measure(WORKERS, INSTANT)).rejects.toThrow('a message that was not published')
})

test('order is checked only within a key', async () => {
  const runner = runnerWith({ tamper: (backlog) => backlog.reverse() })
  await expect(runner.measure(WORKERS, INSTANT)).resolves.toMatchObject({ messages: 2000 })
  await expect(runner.measure({ ...WORKERS, keys: 1000 }, INSTANT)).rejects.toThrow(
    'message 1999 was handled before an earlier message with the same key',
  )
  const check = new DeliveryCheck(payloads, 4, 2)
  for (const sequence of [1, 3, 0, 2]) check.handle(payloads.bodyOf(sequence))
  await expect(check.untilHandled(10)).resolves.toBeUndefined()
})

test('an acknowledgement that fails after the last handler fails the workload', async () => {
  const runner = runnerWith({ onStop: ({ onError }) => onError(new Error('the ack failed')) })
  await expect(runner.measure(WORKERS, INSTANT)).rejects.toThrow('the ack failed')
})

test('the clock runs until the server has recorded the acknowledgements', async () => {
  const { messages, messagesPerSecond } = await runnerWith({ onStop: () => sleep(60) }).measure(
    WORKERS,
    INSTANT,
  )
  expect(messages / messagesPerSecond!).toBeGreaterThan(0.05)
})

test('a corrupted message fails the workload', async () => {
  const runner = runnerWith({ tamper: (backlog) => backlog.map((body) => body.replace('note', 'nose')) })
  await expect(runner.measure(WORKERS, INSTANT)).rejects.toThrow('a message that was not published')
})

test('the clock of a publish workload runs until every message is flushed', async () => {
  let flushed = 0
  const untilFlushed = async (count: number): Promise<void> => {
    flushed = await sleep(60, count)
  }
  const { messages, messagesPerSecond } = await runnerWith({ untilFlushed }).measure(
    publishWorkload(64),
    INSTANT,
  )
  expect(flushed).toBe(messages + 1)
  expect(messages / messagesPerSecond!).toBeGreaterThan(0.05)
})

test('workers drain the preceding publish workload once, and only if its messages have their size', async () => {
  const runner = runnerWith()
  await runner.measure(publishWorkload(64), INSTANT)
  await expect(runner.measure(WORKERS, INSTANT)).resolves.toMatchObject({ messages: 65 })
  await expect(runner.measure(WORKERS, INSTANT)).resolves.toMatchObject({ messages: 2000 })
  await runner.measure(publishWorkload(64, 1000), INSTANT)
  await expect(runner.measure(WORKERS, INSTANT)).resolves.toMatchObject({ messages: 2000 })
})

test('the idle workload publishes only the messages that are not stored yet', async () => {
  const runner = runnerWith()
  await runner.measure(BULK_PUBLISH, INSTANT)
  const idle = { kind: 'idle', name: 'idle', title: 'Idle', bytes: 100, storedMin: 5000 } as const
  await expect(runner.measure(idle, INSTANT)).resolves.toMatchObject({ messages: 6001, corePercent: null })
})

test('a fixed rate waits for no response, and reports only the last phase', async () => {
  const phases = [
    { perSecond: 2000, seconds: 0.002 },
    { perSecond: 1000, seconds: 0.006 },
  ]
  const responses = Promise.withResolvers<undefined>()
  let worker: WorkerOptions
  let count = 0
  const queue: Queue = {
    publish(body) {
      worker.handle(body)
      if (++count === 10) responses.resolve(undefined)
      return responses.promise
    },
    startWorker(options) {
      worker = options
      return Promise.resolve({ stop: () => Promise.resolve() })
    },
  }
  const driver: Driver = { serverVersion: '1.2', createQueue: () => Promise.resolve(queue) }
  const jobs = await new WorkloadRunner(driver, { poolBytes: POOL_BYTES }).publishAtRates(phases)
  expect(jobs.map(({ fromMs, toMs }) => toMs >= fromMs)).toEqual(Array(6).fill(true))
})

test('a failed publish fails a run at a fixed rate', async () => {
  const runner = runnerWith({ publish: () => Promise.reject(new Error('disk full')) })
  await expect(runner.publishAtRates([{ perSecond: 1000, seconds: 0.003 }])).rejects.toThrow('disk full')
})
