import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net'
import { afterEach, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { RelayServer } from '@sluice/relay'
import type { ManagerAddress } from '../src/managers/address.js'
import { Manager } from '../src/managers/manager.js'
import { classify, type UpstreamFailure } from '../src/managers/upstream-failure.js'

let closers: Closers
let served: {
  isReady: boolean
  hasAccessControl: boolean
  isHung: boolean
  ignoresHttp?: boolean
  relayed: number
  http: number
}

/** The responses that a hung manager has not sent. */
let held: (() => void)[]

afterEach(() => closers.closeAll())

async function watch(
  { healthTimeoutMs = 10_000 } = {},
  onStart?: (manager: Manager) => void,
): Promise<Manager> {
  closers = new Closers()
  served = { isReady: true, hasAccessControl: false, isHung: false, relayed: 0, http: 0 }
  held = []
  const relay = new RelayServer({
    nodeId: 'manager-1',
    handle: () => Promise.reject(new Error('unexpected request')),
    undelivered: () => undefined,
    onManagerCount: () => {
      served.relayed++
    },
    health: () => served,
  })
  const http = createServer((_request, response) => {
    served.http++
    if (served.ignoresHttp !== true) response.writeHead(served.isReady ? 200 : 503).end()
  })
  relay.attach(http)
  await once(http.listen(0, '127.0.0.1'), 'listening')
  closers.add('HTTP server', () => http.close().closeAllConnections())
  closers.add('relay', () => relay.close())
  const proxy = createTcpServer((client) => {
    const server = connect((http.address() as AddressInfo).port, '127.0.0.1')
    client
      .pipe(server)
      .on('data', (chunk) => (served.isHung ? held.push(() => client.write(chunk)) : client.write(chunk)))
    client.on('error', () => undefined).on('close', () => server.destroy())
    server.on('error', () => undefined).on('close', () => client.destroy())
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  closers.add('proxy', () => void proxy.close())
  const address = { origin: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` } as ManagerAddress
  const limits = { connectionsMax: 1, connectTimeoutMs: 10_000, healthIntervalMs: 5, healthTimeoutMs }
  const manager = new Manager(address, limits, () => undefined, {})
  closers.add('manager', () => manager.close())
  onStart?.(manager)
  manager.watch(() => 1)
  await eventually(() => expect(served.relayed).toBeGreaterThan(3))
  return manager
}

test('a manager that is up is checked without HTTP requests', async () => {
  const manager = await watch()
  const { http } = served
  served.hasAccessControl = true
  await eventually(() => expect(manager.hasAccessControl).toBe(true))
  expect(served.http).toBe(http)
})

test('a manager that is no longer ready is marked down', async () => {
  const manager = await watch()
  expect(manager.up).toBe(true)
  served.isReady = false
  await eventually(() => expect(manager.reason).toContain('is not ready'))
})

test('a manager that hangs is marked down', async () => {
  const manager = await watch({ healthTimeoutMs: 100 })
  served.isHung = true
  await eventually(() => expect(manager.reason).toContain('timeout'))
})

test('a manager whose health checks time out stays up while it sends other responses', async () => {
  let responding: NodeJS.Timeout | undefined
  // On a busy machine, the first checks can time out too.
  const onStart = (started: Manager): void => {
    responding = setInterval(() => started.noteResponse(), 1)
    closers.add('responses', () => clearInterval(responding))
  }
  const manager = await watch({ healthTimeoutMs: 20 }, onStart)
  const { relayed } = served
  served.isHung = true
  await eventually(() => expect(served.relayed).toBeGreaterThan(relayed + 3))
  expect(manager.up).toBe(true)
  clearInterval(responding)
  await eventually(() => expect(manager.reason).toContain('timeout'))
})

test('a manager whose HTTP checks hang stays up if its relay connection responds, even late', async () => {
  const manager = await watch({ healthTimeoutMs: 500 })
  const { http } = served
  served.isHung = served.ignoresHttp = true
  await eventually(() => expect(served.http).toBeGreaterThan(http))
  const { relayed } = served
  served.isHung = false
  for (const send of held) send()
  await eventually(() => expect(served.relayed).toBeGreaterThan(relayed + 1))
  expect(manager.up).toBe(true)
})

test('a connect timeout does not mark a manager down that has just responded, but a closed port does', async () => {
  const manager = await watch()
  const failureOf = (code: string): UpstreamFailure =>
    classify(Object.assign(new Error(code), { code }), '', { sent: false, responded: false })
  manager.suspect(failureOf('UND_ERR_CONNECT_TIMEOUT'))
  expect(manager.up).toBe(true)
  manager.suspect(failureOf('ECONNREFUSED'))
  expect(manager.up).toBe(false)
})
