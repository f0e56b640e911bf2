import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { RelayedResponse, RelayedRequest } from '@sluice/contracts'
import { SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { type RelayedCaller, RelayLink, RelayServer } from '@sluice/relay'

interface Asked {
  readonly request: RelayedRequest
  readonly caller: RelayedCaller
  readonly response: PromiseWithResolvers<RelayedResponse>
}

let http: Server
let server: RelayServer
let link: RelayLink
let asked: Asked[]
let undelivered: string[]
let managerCount: number

beforeEach(async () => {
  asked = []
  undelivered = []
  server = new RelayServer({
    nodeId: 'read-manager-1',
    handle: (request, caller) => {
      const response = Promise.withResolvers<RelayedResponse>()
      asked.push({ request, caller, response })
      return response.promise
    },
    undelivered: (receipt) => undelivered.push(Buffer.from(receipt).toString()),
    onManagerCount: (count) => (managerCount = count),
  })
  http = createServer()
  server.attach(http)
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve))
  const { port } = http.address() as AddressInfo
  link = new RelayLink({ host: '127.0.0.1', port, nodeId: 'load-balancer', random: new SeededRandom(1) })
  await eventually(() => expect(link.connected).toBe(true))
})

afterEach(async () => {
  await link.close()
  for (const { response } of asked) response.resolve(responseOf('late'))
  await server.close()
  http.close()
})

const requestOf = (attempt: number): RelayedRequest => ({
  path: '/consumer/consume',
  requestId: 'ab'.repeat(16),
  logId: 'ab'.repeat(16),
  attempt,
  isRetry: false,
  isClientSupplied: false,
  wantsProblem: false,
  isQuery: false,
  contentType: 'application/json',
  authorization: '',
  body: Buffer.from('{}'),
})
const responseOf = (receipt = ''): RelayedResponse => ({
  status: 200,
  isProblem: false,
  headers: [],
  receipt: Buffer.from(receipt),
  body: Buffer.from('{"a":1}'),
})
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

test('requests share a connection, and each gets its own response in any order', async () => {
  const responses = [1, 2, 3].map((n) => link.call(requestOf(n), 5000))
  await eventually(() => expect(asked).toHaveLength(3))
  for (const { request, response } of [...asked].reverse())
    response.resolve(responseOf(`of ${request.attempt}`))
  const got = await Promise.all(responses)
  expect(got.map(({ receipt }) => textOf(receipt))).toEqual(['of 1', 'of 2', 'of 3'])
  expect(undelivered).toEqual([])
})

test('a client that has left is told of, and what its call was given comes back', async () => {
  const left = link.call(requestOf(7), 5000)
  const other = link.call(requestOf(8), 5000)
  await eventually(() => expect(asked).toHaveLength(2))
  link.callerLeft(7)
  await eventually(() => expect(asked[0]!.caller.gone).toBe(true))
  expect(asked[1]!.caller.gone).toBe(false)
  for (const { request, response } of asked) response.resolve(responseOf(`of ${request.attempt}`))
  expect(textOf((await left).receipt)).toBe('')
  expect(textOf((await other).receipt)).toBe('of 8')
  expect(undelivered).toEqual(['of 7'])
})

test('when a load balancer disconnects, all its clients count as disconnected', async () => {
  const request = link.call(requestOf(7), 5000).catch(() => 'lost')
  await eventually(() => expect(asked).toHaveLength(1))
  const gone = new Promise<void>((resolve) => asked[0]!.caller.onGone(resolve))
  await link.close()
  expect(await request).toBe('lost')
  await gone
  asked[0]!.response.resolve(responseOf('receipt'))
  await eventually(() => expect(undelivered).toEqual(['receipt']))
})

test('an undelivered response is reported to the manager', async () => {
  await link.undelivered(Buffer.from('receipt'))
  expect(undelivered).toEqual(['receipt'])
})

test('a manager hears how many there are', async () => {
  link.tellManagerCount(3)
  await eventually(() => expect(managerCount).toBe(3))
})

test('a stopping manager finishes the requests in flight, and rejects new ones as retriable', async () => {
  const begun = link.call(requestOf(1), 5000)
  await eventually(() => expect(asked).toHaveLength(1))
  const closed = server.close()
  const rejected = await link.call(requestOf(2), 5000)
  expect(rejected.status).toBe(503)
  expect(JSON.parse(textOf(rejected.body))).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'no' })
  asked[0]!.response.resolve(responseOf())
  expect((await begun).status).toBe(200)
  await closed
})
