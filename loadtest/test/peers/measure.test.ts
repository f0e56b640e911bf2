import { expect, test } from '@jest/globals'
import type { Closers } from '@sluice/foundation'
import { measureSystem } from '../../src/peers/measure.js'
import type { RunningSystem, System } from '../../src/peers/system.js'

/** Counts the messages of each topic. */
class FakeSystem implements System {
  readonly name = 'fake'
  readonly stored = 'they were counted'
  readonly #loses: number
  readonly #counts = new Map<string, number>()
  isRunning = false

  constructor({ loses = 0 }: { readonly loses?: number } = {}) {
    this.#loses = loses
  }

  checkInstalled(): void {
    // It always is.
  }

  start(closers: Closers): Promise<RunningSystem> {
    this.isRunning = true
    closers.add('the fake', () => (this.isRunning = false))
    return Promise.resolve({
      version: '1.2',
      createTopic: (topic) => {
        this.#counts.set(topic, -this.#loses)
        return Promise.resolve()
      },
      openProducer: (topic) => Promise.resolve({ send: (count) => this.#add(topic, count) }),
      openReader: (topic) => Promise.resolve({ read: () => this.#takeAll(topic) }),
    })
  }

  #add(topic: string, count: number): Promise<void> {
    this.#counts.set(topic, this.#counts.get(topic)! + count)
    return Promise.resolve()
  }

  #takeAll(topic: string): Promise<number> {
    const count = this.#counts.get(topic)!
    this.#counts.set(topic, 0)
    return Promise.resolve(count)
  }
}

const workload = { connections: [1, 3], seconds: 0.01 }
const { signal } = new AbortController()

test('every work of a system is measured, and the system is stopped', async () => {
  const system = new FakeSystem()
  const samples = await measureSystem(system, workload, signal)
  expect(samples.map(({ work }) => work)).toEqual([
    'produce, 1 at a time',
    'produce, 3 at a time',
    'produce, 2000 at a time',
    'consume',
  ])
  for (const sample of samples) {
    expect(sample).toMatchObject({ system: 'fake', version: '1.2' })
    expect(sample.messagesPerSecond).toBeGreaterThan(0)
  }
  expect(system.isRunning).toBe(false)
})

test('a system that loses an acknowledged message has no figures', async () => {
  const system = new FakeSystem({ loses: 1 })
  await expect(measureSystem(system, workload, signal)).rejects.toThrow(
    /^fake: \d+ messages were stored, but \d+ were read$/,
  )
  expect(system.isRunning).toBe(false)
})

test('an interrupted measurement says why it ended', async () => {
  const interruption = AbortSignal.abort(new Error('interrupted by SIGINT'))
  await expect(measureSystem(new FakeSystem(), workload, interruption)).rejects.toThrow(
    'interrupted by SIGINT',
  )
})
