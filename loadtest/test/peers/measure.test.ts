import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from '@jest/globals'
import { bodyOf, DeliveryCheck } from '../../src/peers/client/delivery-check.js'
import type { Driver, Queue, WorkerOptions } from '../../src/peers/client/driver.js'
import { WorkloadRunner } from '../../src/peers/client/measure.js'
import { allWorkloads, BULK_PUBLISH, WORKERS } from '../../src/peers/workloads.js'

interface Faults {
  /** Changes the backlog before it is delivered. */
  readonly tamper?: (backlog: string[]) => string[]
  readonly onStop?: (worker: WorkerOptions) => unknown
  readonly publish?: () => Promise<unknown>
}

/** Returns a runner for in-memory queues, which deliver to the worker that started last. */
function runnerWith({ tamper = (backlog) => backlog, onStop, publish }: Faults = {}): WorkloadRunner {
  const createQueue = (): Promise<Queue> => {
    const backlog: string[] = []
    let deliver = (body: string): void => void backlog.push(body)
    return Promise.resolve({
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
  return new WorkloadRunner(driver, 10)
}

const INSTANT = 1e-9

test.each(allWorkloads())('$name measures the values that apply to it', async (workload) => {
  const { messages, messagesPerSecond, p50Ms } = await runnerWith().measure(workload, INSTANT)
  expect(messages).toBeGreaterThan(0)
  expect(messagesPerSecond === null).toBe(workload.kind === 'latency')
  expect(p50Ms === null).toBe(workload.kind === 'workers')
})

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
  const runner = runnerWith({ tamper: (backlog) => [...backlog, bodyOf(backlog.length)] })
  await expect(runner.measure(WORKERS, INSTANT)).rejects.toThrow('a message that was not published')
})

test('order is checked only within a key', async () => {
  const runner = runnerWith({ tamper: (backlog) => backlog.reverse() })
  await expect(runner.measure(WORKERS, INSTANT)).resolves.toMatchObject({ messages: 2000 })
  await expect(runner.measure({ ...WORKERS, keys: 1000 }, INSTANT)).rejects.toThrow(
    'message 1999 was handled before an earlier message with the same key',
  )
  const check = new DeliveryCheck(4, 2)
  for (const sequence of [1, 3, 0, 2]) check.handle(bodyOf(sequence))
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

test('the backlog grows until it lasts for most of the planned duration', async () => {
  const { messages, messagesPerSecond } = await runnerWith().measure(WORKERS, 0.03)
  expect(messages / messagesPerSecond!).toBeGreaterThan(0.019)
})
