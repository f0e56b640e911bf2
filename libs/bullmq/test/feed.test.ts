import { subscribe } from 'node:diagnostics_channel'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, expect, test } from '@jest/globals'
import type { Message, WorkOptions } from '@sluice/client'
import type { SharedQueue } from '../src/queue/shared-queue.js'
import { Feed } from '../src/worker/feed.js'

interface NativeWorker {
  readonly options: WorkOptions
  readonly handle: (message: Message) => Promise<void>
  readonly fail: (error: Error) => void
  concurrency: number | undefined
}

const violations: string[] = []
subscribe('sluice:invariant', (error) => void violations.push((error as Error).message))
afterEach(() => {
  expect(violations.splice(0)).toEqual([])
})

/** Returns a feed with one open fetch, on a queue without notes, and the native workers that the feed starts. */
function openFeed(concurrency: number) {
  const workers: NativeWorker[] = []
  const released: string[] = []
  const work = (_topic: string, options: WorkOptions, handle: NativeWorker['handle']) => {
    const ended = new Promise<void>((resolve, fail) => {
      workers.push({ options, handle, fail, concurrency: options.concurrency })
      options.signal!.addEventListener('abort', () => resolve())
    })
    const worker = workers.at(-1)!
    return Object.assign(ended, { setConcurrency: (count: number) => (worker.concurrency = count) })
  }
  const notes = { refresh: () => Promise.resolve(), get: () => undefined }
  const verifier = { noteUse: () => undefined }
  const feed = new Feed(
    { sluice: { work }, notes, verifier } as unknown as SharedQueue,
    concurrency,
    () => ({}),
  )
  let endFetch!: () => void
  void feed.wanting(() => new Promise<void>((resolve) => (endFetch = resolve)))
  feed.start()
  const deliver = async (receiptId: string): Promise<void> => {
    void workers.at(-1)!.handle({ receiptId, release: () => released.push(receiptId) } as unknown as Message)
    await nextTurn()
  }
  return { feed, workers, released, deliver, endFetch }
}

test('a stop releases the ready messages, but a taken message only when it ends', async () => {
  const { feed, released, deliver } = openFeed(2)
  await deliver('a')
  await deliver('b')
  const arrival = feed.take()!
  feed.stop()
  await nextTurn()
  expect(released).toEqual(['b'])
  arrival.end()
  arrival.end()
  await nextTurn()
  expect([released, feed.takenCount]).toEqual([['b', 'a'], 0])
})

test('the native concurrency follows the demand, and the worker stops without any', async () => {
  const { feed, workers, deliver, endFetch } = openFeed(5)
  await deliver('a')
  const arrival = feed.take()!
  expect(workers[0]!.concurrency).toBe(5)
  endFetch()
  await nextTurn()
  await nextTurn()
  expect([workers[0]!.concurrency, workers[0]!.options.signal!.aborted]).toEqual([1, false])
  arrival.end()
  await nextTurn()
  expect(workers[0]!.options.signal!.aborted).toBe(true)
})

test('a new native worker leaves room for the jobs that BullMQ holds from a stopped one', async () => {
  const { feed, workers, deliver } = openFeed(5)
  await deliver('a')
  feed.take()
  feed.stop()
  feed.start()
  expect(workers.map(({ concurrency }) => concurrency)).toEqual([5, 4])
})

test('a failure is thrown by one start, and the next start recovers', async () => {
  const { feed, workers } = openFeed(1)
  workers[0]!.fail(new Error('no topic'))
  await nextTurn()
  expect(() => feed.start()).toThrow('no topic')
  feed.start()
  expect(workers).toHaveLength(2)
})

test('starting a closed feed violates an invariant, and starts no worker', async () => {
  const { feed, workers } = openFeed(1)
  await feed.close()
  feed.start()
  expect(violations.splice(0)).toEqual(['Violated invariant: a closed feed is not started'])
  expect(workers).toHaveLength(1)
})
