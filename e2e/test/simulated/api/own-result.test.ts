import { runInThisContext } from 'node:vm'
import { expect, jest, test } from '@jest/globals'
import type { Message } from '@sluice/client'
import { onCleanup, sluice, useCluster } from '../fixture.js'

useCluster({ clientPerTest: true })

const timedOut = (result: Promise<unknown>): Promise<void> =>
  expect(result).rejects.toMatchObject({ code: 'JOB_TIMEOUT' })

// A process warns only once, so the waits that must not warn come first.
test('only a wait for the job that a handler is running causes a warning, and only once', async () => {
  // The library is loaded outside the test's sandbox, which has its own `process`.
  const warn = jest.spyOn(runInThisContext('process') as NodeJS.Process, 'emitWarning').mockReturnValue()
  onCleanup(() => warn.mockRestore())
  const options = { group: 'billing', results: true }
  void sluice.work('orders', { results: true }, () => 'shipped')

  const later = Promise.withResolvers<unknown>()
  const first = sluice.work('orders', options, (message) => {
    void sluice
      .job(message)
      .result()
      .then((result) => later.resolve(result))
    return 'billed'
  })
  await sluice.publish('orders', 'returns without waiting')
  expect(await later.promise).toBe('billed')
  await first.close()

  const [running, end] = [Promise.withResolvers<Message>(), Promise.withResolvers<string>()]
  void sluice.work('orders', options, (message) => (running.resolve(message), end.promise))
  const receipt = await sluice.publish('orders', 'keeps running')
  const message = await running.promise
  expect(await sluice.job(message, { group: 'workers' }).result()).toBe('shipped')
  expect(await sluice.job(message).status()).toMatchObject({ state: 'active' })
  await timedOut(sluice.job(receipt, { group: 'billing' }).result({ timeoutMs: 500 }))
  expect(warn).not.toHaveBeenCalled()

  await timedOut(sluice.job(message).result({ timeoutMs: 500 }))
  await timedOut(sluice.job(message, { group: 'billing' }).resultText({ timeoutMs: 500 }))
  expect(warn.mock.calls).toEqual([
    [
      expect.stringContaining('job(message, { group })'),
      { type: 'SluiceWarning', code: 'SLUICE_OWN_RESULT' },
    ],
  ])
  end.resolve('billed')
  expect(await sluice.job(message).result()).toBe('billed')
})
