import { afterEach, beforeEach, expect, jest, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

// The type check of this file tests the overloads, so it must have no casts.

let stub: StubCluster
let sluice: Sluice

beforeEach(async () => {
  stub = await StubCluster.start(() => ({ schedules: [], job: { job_id: 't.1:0:0', state: 'cancelled' } }))
  sluice = new Sluice(stub.url)
})
afterEach(async () => {
  jest.restoreAllMocks()
  await sluice.close()
  await stub.stop()
})

test('job.cancel can be an event listener, and does not take the event for options', async () => {
  const warn = jest.spyOn(process, 'emitWarning').mockReturnValue()
  const job = sluice.job('t.1:0:0')
  const controller = new AbortController()
  // oxlint-disable-next-line typescript/no-misused-promises, typescript/unbound-method -- as released programs do
  controller.signal.addEventListener('abort', job.cancel)
  controller.abort()
  await eventually(() => expect(stub.requests).toHaveLength(1), 20_000)
  expect(stub.requests[0]).toMatchObject({ path: '/topics/t/jobs/t.1%3A0%3A0/cancel' })
  expect([stub.requests[0]!.body, warn.mock.calls]).toEqual([{ group: 'workers', for_all_groups: false }, []])
})

test('schedules can be the callback of map', async () => {
  expect(await Promise.all(['a', 'b'].map(sluice.schedules.bind(sluice)))).toEqual([[], []])
  expect(stub.requests.map(({ path }) => path).toSorted()).toEqual([
    '/topics/a/schedules?limit=1000',
    '/topics/b/schedules?limit=1000',
  ])
})

test('the types that are derived from these methods keep their options', async () => {
  const job = sluice.job('t.1:0:0')
  const options: Parameters<typeof job.cancel> = [{ forAllGroups: true }]
  await job.cancel(...options)
  await sluice.schedules.call(sluice, 't', { id: 'nightly' })
  expect(stub.requests).toMatchObject([
    { body: { for_all_groups: true } },
    { path: '/topics/t/schedules?limit=1000&schedule_id=nightly' },
  ])
})
