import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { afterAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

const WAIT_MS = 25_000
const closers = new Closers()
afterAll(() => closers.closeAll())

/** Starts a gateway, and sends a request through it whose first attempt gets no response. */
async function waitingRequest() {
  const stub = await StubCluster.start(({ path }, nth) =>
    path === '/topics/t' && nth === 1 ? 'silence' : {},
  )
  closers.add('stub', () => stub.stop())
  const clients: Socket[] = []
  const gateway = createServer((client) => {
    const server = connect(Number(new URL(stub.url).port), '127.0.0.1')
    client.pipe(server).pipe(client)
    clients.push(client)
    for (const socket of [client, server]) {
      socket.on('error', () => undefined)
      closers.add('socket', () => void socket.destroy())
    }
  })
  await once(gateway.listen(0, '127.0.0.1'), 'listening')
  closers.add('gateway', () => void gateway.close())
  const retries: string[] = []
  const sluice = new Sluice(`http://127.0.0.1:${(gateway.address() as AddressInfo).port}`, {
    onRetry: ({ message }) => retries.push(message),
  })
  const response = sluice.alterTopic('t', {})
  await eventually(
    () => expect(Math.min(clients.length - 1, stub.requests.length)).toBeGreaterThan(0),
    WAIT_MS,
  )
  return { stub, sluice, clients, retries, response }
}

test.concurrent.each<[string, (client: Socket) => void]>([
  ['ignores', () => undefined],
  ['resets', (client) => client.resetAndDestroy()],
])('one retry succeeds after a gateway drops all connections and %s their traffic', async (_name, onData) => {
  const { stub, sluice, clients, retries, response } = await waitingRequest()
  // These leave idle connections, which the retry must not use.
  await Promise.all([sluice.request('GET', '/topics'), sluice.request('GET', '/topics')])
  for (const client of clients)
    client
      .unpipe()
      .on('data', () => onData(client))
      .resume()
  await response
  expect(retries).toEqual([expect.stringContaining('has stopped responding')])
  const [first, retry] = stub.of('/topics/t')
  expect(retry!.key).toBe(first!.key)
})

test.concurrent('a slow request on a healthy connection is not retried', async () => {
  const { stub, clients, retries, response } = await waitingRequest()
  await eventually(() => expect(stub.livenessCheckCount).toBeGreaterThanOrEqual(3), WAIT_MS)
  clients[0]!.write('HTTP/1.1 200 OK\r\ncontent-length: 20\r\n\r\n{"status":"success"}')
  await response
  expect(retries).toEqual([])
})
