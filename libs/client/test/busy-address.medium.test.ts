import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { afterAll, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { Sluice } from '../src/index.js'
import { StubCluster } from './stub-cluster.js'

const WAIT_MS = 60_000
const closers = new Closers()
afterAll(() => closers.closeAll())

/** Starts an address whose connections wait, as in the listen backlog of a busy process, until the test serves them. */
async function busyAddress() {
  const stub = await StubCluster.start(() => ({}))
  closers.add('stub', () => stub.stop())
  const waiting: { readonly socket: Socket; readonly request: string }[] = []
  const server = createServer((socket) => {
    closers.add('socket', () => void socket.destroy())
    socket.on('error', () => undefined)
    socket.once('data', (chunk) => {
      socket.pause().unshift(chunk)
      waiting.push({ socket, request: chunk.toString() })
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  closers.add('server', () => void server.close())
  const matching = (path: string) => waiting.filter(({ request }) => request.includes(` ${path} `))
  const checkCount = () => matching('/health/live').length
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    matching,
    /** The canary and two new connections make up one check, so a further one shows that it has ended. */
    outlastCheck(before = checkCount()) {
      return eventually(() => expect(checkCount()).toBeGreaterThan(before + 3), WAIT_MS)
    },
    serve(path: string) {
      for (const { socket } of matching(path)) {
        const upstream = connect(Number(new URL(stub.url).port), '127.0.0.1').on('error', () => undefined)
        socket.pipe(upstream).pipe(socket)
      }
    },
  }
}

test.concurrent('a request waits for the only address while that accepts connections', async () => {
  const address = await busyAddress()
  const retries: string[] = []
  const sluice = new Sluice(address.url, { timeoutMs: WAIT_MS, onRetry: ({ code }) => retries.push(code) })
  const response = sluice.request('POST', '/topics', {})
  await address.outlastCheck()
  address.serve('/topics')
  await expect(response).resolves.toMatchObject({ status: 'success' })
  expect([retries, address.matching('/topics').length]).toEqual([[], 1])
})

test.concurrent('a request to a frozen address fails once its timeout has passed', async () => {
  const { url } = await busyAddress()
  await expect(new Sluice(url, { timeoutMs: 1 }).request('GET', '/topics')).rejects.toMatchObject({
    code: 'UNREACHABLE',
    message: expect.stringContaining('has stopped responding'),
  })
})

test.concurrent('a request stops failing over once every address has been silent', async () => {
  const [first, second] = [await busyAddress(), await busyAddress()]
  const sluice = new Sluice([first.url, second.url], { timeoutMs: WAIT_MS, onRetry: () => undefined })
  const response = sluice.request('GET', '/topics')
  await eventually(() => expect(first.matching('/topics')).toHaveLength(2), WAIT_MS)
  await first.outlastCheck()
  first.serve('/topics')
  await expect(response).resolves.toMatchObject({ status: 'success' })
  expect(second.matching('/topics')).toHaveLength(1)
})
