import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, expect, jest, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Sluice, SluiceError } from '../src/index.js'
import { RequestPacer } from '../src/requests/request-pacer.js'
import { placesOf, StubCluster } from './stub-cluster.js'

const HUNG = new Promise<never>(() => undefined)
const times = { startedAt: 0, deadline: Infinity }

let stub: StubCluster | undefined
afterEach(() => stub?.stop())

test('hung lanes leave one request to each other lane, up to the total', async () => {
  const pacer = new RequestPacer({ laneMax: 2, sharedMax: 3, totalMax: 5 }, 1000)
  const sent: string[] = []
  for (const lane of 'aaabbbcccddd') void pacer.run({ lane, ...times }, () => (sent.push(lane), HUNG))
  void pacer.run({ lane: 'e', ...times }, () => (sent.push('e'), HUNG))
  await nextTurn()
  expect(sent.join('')).toBe('aabcd')
})

test('an aborted request is rejected while it is queued, and is never sent', async () => {
  const pacer = new RequestPacer({ laneMax: 1, sharedMax: 1, totalMax: 1 }, 1000)
  const abort = new AbortController()
  const send = jest.fn(() => Promise.resolve())
  let endFirst!: () => void
  const first = pacer.run({ lane: 'a', ...times }, () => new Promise<void>((end) => (endFirst = end)))
  const aborted = pacer.run({ lane: 'a', ...times, signal: abort.signal }, send)
  const last = pacer.run({ lane: 'a', ...times }, () => Promise.resolve('sent'))
  abort.abort(new Error('no longer needed'))
  await expect(aborted).rejects.toThrow('no longer needed')
  endFirst()
  expect(await Promise.all([first, last])).toEqual([undefined, 'sent'])
  expect(send).not.toHaveBeenCalled()
})

test('an outage fails the requests that waited behind it, but a later request is sent', async () => {
  const pacer = new RequestPacer({ laneMax: 1, sharedMax: 1, totalMax: 1 }, 0)
  const run = (send: () => Promise<string>) =>
    pacer.run({ lane: 'a', startedAt: performance.now(), deadline: 0 }, send)
  const outage = new SluiceError('UNREACHABLE', 'no address responds', {
    retriable: true,
    outcome: 'unknown',
  })
  const ends = await Promise.allSettled([
    run(() => Promise.reject(outage)),
    run(() => Promise.resolve('sent')),
  ])
  expect(ends).toMatchObject([{ reason: outage }, { reason: { code: 'UNREACHABLE', outcome: 'no' } }])
  expect(await run(() => Promise.resolve('sent'))).toBe('sent')
})

test('calls on the jobs of a hung partition delay neither a publish nor those of another partition', async () => {
  const cluster = (stub = await StubCluster.start((request) => {
    if (request.path.includes('/jobs/t.1')) return 'silence'
    if (request.path.includes('/jobs/')) return { job: { job_id: 't.2:0:0', state: 'waiting' } }
    return request.path.endsWith('/produce') ? placesOf(request) : { producer_id: 1 }
  }))
  const sluice = new Sluice(cluster.url, { timeoutMs: 1 })
  const status = (id: string): Promise<unknown> => sluice.job({ topic: 't', id }).status()
  const hungCount = (): number => cluster.requests.filter(({ path }) => path.includes('/jobs/t.1')).length
  const hung = Promise.allSettled(Array.from({ length: 200 }, (_, n) => status(`t.1:${n}:0`)))
  await eventually(() => expect(hungCount()).toBe(64))
  await sluice.publish('t', 'x')
  expect(await status('t.2:0:0')).toMatchObject({ state: 'waiting' })
  expect(hungCount()).toBe(64)
  await sluice.close()
  await cluster.stop()
  expect((await hung).filter((result) => result.status === 'rejected')).toHaveLength(200)
})
