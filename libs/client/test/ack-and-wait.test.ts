import { afterEach, expect, test } from '@jest/globals'
import { type Message, Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

const LEASE_MS = 3_600_000
const MESSAGE = { partition: 't.1', offset: 0, timestamp: 0, message: '', ack_id: '0' }

let stub: StubCluster
afterEach(() => stub.stop())

/** Runs the handler for one job, and returns its result. */
async function handled<Result>(
  respondToAck: () => Record<string, unknown>,
  handler: (message: Message) => Promise<Result>,
): Promise<Result> {
  stub = await StubCluster.start(({ path, body }, nth) => {
    if (path === '/consumer/consume' && nth === 1) return { messages: [MESSAGE] }
    if (path === '/consumer/consume') return body['wait_ms'] === 0 ? { messages: [] } : 'silence'
    if (path === '/consumer/ack') return respondToAck()
    return { consumer_id: 7, settings: { lease_ms: LEASE_MS, deliveries_max: 5, order: 'any' } }
  })
  const sluice = new Sluice(stub.url)
  try {
    return await new Promise<Result>((resolve, reject) => {
      void sluice.work('t', { onError: () => undefined }, (message) => handler(message).then(resolve, reject))
    })
  } finally {
    await sluice.close()
  }
}

const succeed = () => ({ already_finished: [] })
const failWith = (code: string) => () => ({ status: 'failure', code, message: code, retriable: false })

test.each([
  ['succeeds', true, succeed],
  ['finds its job finished', false, () => ({ already_finished: ['0'] })],
  ['gets no report of its effect', false, () => ({})],
  ['finds the lease expired', false, failWith('LEASE_EXPIRED')],
  ['is forbidden', false, failWith('FORBIDDEN')],
])('an awaited ack that %s resolves to %j', async (_, isConfirmed, respond) => {
  expect(await handled(respond, (message) => message.ackAndWait({ result: 1 }))).toBe(isConfirmed)
  expect(stub.of('/consumer/ack')).toHaveLength(1)
})

test('an ack without its result is not confirmed', async () => {
  expect(await handled(succeed, (message) => message.ackAndWait({ result: new Map() }))).toBe(false)
})

test.each(['ack', 'nack', 'release'] as const)('after %s(), no ack is confirmed', async (method) => {
  const isConfirmed = await handled(succeed, (message) => {
    message[method]()
    return message.ackAndWait()
  })
  expect(isConfirmed).toBe(false)
  expect(stub.of('/consumer/ack')).toHaveLength(method === 'ack' ? 1 : 0)
})
