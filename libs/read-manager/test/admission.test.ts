import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { RpcMethod } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import { ADMISSION_LIMITS } from '@sluice/service'
import { type Running, runReadManager } from './running-read-manager.js'

let running: Running

beforeEach(async () => {
  running = await runReadManager()
  await running.createTopic('t')
  await running.register('t', { group: 'g', ack: 'each' })
})
afterEach(() => running.stop())

const url = (path: string): string => `http://127.0.0.1:${running.manager.port}${path}`
const untilMetric = (pattern: RegExp): Promise<void> =>
  eventually(async () => expect(await (await fetch(url('/metrics'))).text()).toMatch(pattern))

function hang(method: number): () => void {
  const gate = Promise.withResolvers<undefined>()
  running.cluster.script = (call, next) => (call.method === method ? gate.promise.then(next) : next())
  return () => gate.resolve(undefined)
}

test('a change that is abandoned in the queue has no effect, and other operations pass the hung ones', async () => {
  const { initial } = ADMISSION_LIMITS.manager.lane
  // The test cluster reports no statistics, and the first scrape confirms that for longer than a request may be queued.
  await untilMetric(/sluice_queued_requests\S* 0\n/)
  const resume = hang(RpcMethod.CANCEL_JOB)
  const cancel = (offset: number, signal: AbortSignal | null = null): Promise<unknown> =>
    fetch(url(`/topics/t/jobs/t.1:${offset}:0/cancel`), {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"group":"g"}',
      signal,
    }).catch(() => undefined)
  const hung = Array.from({ length: initial }, (_, offset) => cancel(offset))
  await eventually(() => expect(running.cluster.callsOf(RpcMethod.CANCEL_JOB)).toHaveLength(initial))
  const abort = new AbortController()
  void cancel(initial, abort.signal)
  await untilMetric(/sluice_queued_requests\S* 1\n/)
  expect((await fetch(url('/topics/t/jobs/t.1:0:0?group=g'))).status).toBe(200)
  abort.abort()
  await untilMetric(/operation="cancelJob",reason="abandoned"\S* 1\n/)
  resume()
  await Promise.all(hung)
  expect(running.cluster.callsOf(RpcMethod.CANCEL_JOB)).toHaveLength(initial)
})

test.each([
  ['/topics/t/job-counts?group=g', RpcMethod.COUNT_JOBS],
  ['/topics/t/partitions', RpcMethod.OFFSETS],
])('the broker learns that the client of %s has disconnected', async (path, method) => {
  const resume = hang(method)
  const abort = new AbortController()
  void fetch(url(path), { signal: abort.signal }).catch(() => undefined)
  await eventually(() => expect(running.cluster.callsOf(method)).not.toHaveLength(0))
  const { signal } = running.cluster.callsOf(method)[0]!.caller
  expect(signal.aborted).toBe(false)
  abort.abort()
  await eventually(() => expect(signal.aborted).toBe(true), 2000)
  resume()
})
