import { afterEach, expect, jest, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

type Reply = Record<string, unknown>

let stub: StubCluster
afterEach(() => stub.stop())

const failure = (code: string, more: object = {}): Reply => ({
  status: 'failure',
  code,
  message: code,
  retriable: false,
  outcome: 'unknown',
  ...more,
})

/**
 * Acks or nacks a batch of two jobs, and returns the offsets whose hooks have run.
 * @param job the status of both jobs
 * @param isLate whether their leases expire before the handler returns
 */
async function hooked(
  action: 'ack' | 'nack',
  response: Reply,
  job: Reply,
  isLate = false,
): Promise<number[]> {
  const messages = [0, 1].map((offset) => ({
    partition: 't.1',
    offset,
    timestamp: 0,
    message: '',
    ack_id: `${offset}`,
  }))
  const leaseMs = isLate ? 1000 : 86_400_000
  stub = await StubCluster.start(({ path, body }, nth) => {
    if (path === '/consumer/consume' && nth === 1) return { messages }
    if (path === '/consumer/consume') return body['wait_ms'] === 0 ? { messages: [] } : 'silence'
    if (path === `/consumer/${action}`) return response
    if (path.includes('/jobs/')) return { job }
    return { consumer_id: 7, settings: { lease_ms: leaseMs, deliveries_max: 5, order: 'any' } }
  })
  const offsets: number[] = []
  const hook = ({ offset }: { offset: number }): number => offsets.push(offset)
  const sluice = new Sluice(stub.url, { onCompleted: hook, onFailed: hook })
  const now = performance.now.bind(performance)
  void sluice.workBatch('t', { onError: () => undefined }, () => {
    // As if the handler had blocked the event loop.
    if (isLate) jest.spyOn(performance, 'now').mockImplementation(() => now() + leaseMs)
    if (action === 'nack') throw new Error('boom')
  })
  try {
    await eventually(() => expect(stub.of(`/consumer/${action}`)).not.toEqual([]), 30_000)
    await sluice.close()
  } finally {
    jest.restoreAllMocks()
  }
  return offsets.sort()
}

test.each<['ack' | 'nack', Reply, number[]]>([
  ['ack', {}, [0, 1]],
  ['ack', { already_finished: ['0'] }, [1]],
  ['nack', { already_finished: ['1'] }, [0]],
  ['ack', failure('LEASE_EXPIRED', { ack_ids: ['0'] }), [1]],
  ['nack', failure('LEASE_EXPIRED', { ack_ids: ['1'] }), [0]],
  ['ack', failure('FORBIDDEN'), []],
  ['nack', failure('FORBIDDEN'), []],
])('an %s with the response %j runs the hooks of %j', async (action, response, offsets) => {
  expect(await hooked(action, response, { state: 'unknown' })).toEqual(offsets)
})

test.each<['ack' | 'nack', Reply, number[]]>([
  ['ack', { state: 'completed', attempts: 1 }, [0, 1]],
  ['ack', { state: 'completed', attempts: 1, result: 'of another worker' }, []],
  ['ack', { state: 'completed', attempts: 0 }, []],
  ['ack', { state: 'completed', attempts: 2 }, []],
  ['ack', { state: 'failed', attempts: 1 }, []],
  ['nack', { state: 'retrying', attempts: 1 }, [0, 1]],
  ['nack', { state: 'failed', attempts: 1, error: 'boom' }, [0, 1]],
  ['nack', { state: 'failed', attempts: 1, error: 'The lease expired.' }, []],
  ['nack', { state: 'completed', attempts: 0 }, []],
])(
  'after its lease, a confirmed %s of jobs that are %j runs the hooks of %j',
  async (action, job, offsets) => {
    expect(await hooked(action, {}, job, true)).toEqual(offsets)
  },
)

test.each<[Reply, number[]]>([
  [{ state: 'completed', attempts: 1 }, [0, 1]],
  [{ state: 'completed', attempts: 1, result: 'of another worker' }, []],
  [{ state: 'failed', attempts: 1 }, []],
])(
  'a response without already_finished to a timely ack of jobs that are %j runs the hooks of %j',
  async (job, offsets) => {
    expect(await hooked('ack', {}, job)).toEqual(offsets)
  },
)

test('a late ack that has taken effect runs its hooks without reading a status', async () => {
  expect(await hooked('ack', { already_finished: [] }, { state: 'unknown' }, true)).toEqual([0, 1])
  expect(stub.requests.filter(({ path }) => path.includes('/jobs/'))).toEqual([])
})
