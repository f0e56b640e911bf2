import { expect, test } from '@jest/globals'
import type { Message } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { sluice, topic, useCluster } from '../fixture.js'
import { counts } from './queries.js'

useCluster({ clientPerTest: true, topics: { prefix: 'closed', partitions: 1 } })

test('closing a worker waits for its handler, releases its other jobs, and leaves other workers running', async () => {
  await sluice.publishAll(topic, [{ value: 'a' }, { value: 'b' }])
  void sluice.work('other', { results: true }, () => 'done')
  let startCount = 0
  const worker = sluice.work({ [topic]: 2, empty: 1 }, async () => {
    startCount++
    await delay(2000)
  })
  await eventually(() => expect(startCount).toBe(1))
  await worker.close()
  expect(await counts()).toEqual({ completed: 1, waiting: 1 })
  await Promise.all([worker, worker.close()])
  expect(await sluice.job(await sluice.publish('other', 'c')).result()).toBe('done')
})

test('a timeout aborts and nacks the running jobs, also after a close without one', async () => {
  await sluice.publish(topic, 'stuck')
  const running: Message[] = []
  const worker = sluice.workBatch(topic, (messages) => new Promise(() => void running.push(...messages)))
  await eventually(() => expect(running).toHaveLength(1))
  await Promise.all([worker, worker.close(), worker.close({ timeoutMs: 500 })])
  expect(running[0]!.signal.reason).toMatchObject({ code: 'CLOSED' })
  expect(await counts()).toEqual({ retrying: 1 })
})

test('a worker that is closed at once runs no job', async () => {
  await sluice.queue(topic).create()
  await sluice.publish(topic, 'a')
  const worker = sluice.work(topic, () => undefined)
  await Promise.all([worker, worker.close()])
  expect(await counts()).toEqual({ waiting: 1 })
})
