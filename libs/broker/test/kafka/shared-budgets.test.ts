import { once } from 'node:events'
import { type AddressInfo, connect as connectTo, createServer, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals'
import { type Holder, ResponseMemory, sentBytesOf, UNSENT_LIMITS } from '@sluice/service'
import { systemClock } from '@sluice/foundation'
import { encodeRequest, FETCH, METADATA, readRequestHeader } from '@sluice/kafka-protocol'
import type { RequestContext } from '../../src/kafka/handler.js'
import { LargeRequests } from '../../src/kafka/large-requests.js'
import { LOGIN_LIMITS, PendingLogins } from '../../src/kafka/pending-logins.js'
import { RequestRouter } from '../../src/kafka/request-router.js'
import type { SaslSession } from '../../src/kafka/sasl-session.js'

const MIB = 1024 * 1024

let closed: string[]
beforeEach(() => {
  jest.useFakeTimers()
  closed = []
})
afterEach(() => {
  jest.useRealTimers()
})

const holderOf = (tenant: string, name = tenant) => ({
  tenant,
  sentBytes: 0,
  reject: () => void closed.push(name),
})

describe('connections that have not authenticated', () => {
  let logins: PendingLogins
  beforeEach(() => {
    logins = new PendingLogins()
  })

  function connect(holder: Holder, bytes = 0): Holder {
    logins.add(holder)
    logins.countBytes(holder, bytes)
    return holder
  }

  test('are closed oldest first, at the address that has the most', () => {
    connect(holderOf('client'))
    for (let n = 0; n <= LOGIN_LIMITS.connectionsMax; n++) connect(holderOf('flood', `flood ${n}`))
    expect(closed).toEqual(['flood 0', 'flood 1'])
  })

  test('are not closed for the bytes of others, even behind the same proxy', () => {
    connect(holderOf('client'), 60_000)
    connect(holderOf('proxy', 'small login'), 200)
    for (let n = 0; n < 700; n++) connect(holderOf('proxy', 'flood'), 64_000)
    expect(closed).toEqual(Array(570).fill('flood'))
  })

  test('time out, unless they authenticate', () => {
    connect(holderOf('silent'))
    logins.remove(connect(holderOf('client')))
    jest.advanceTimersByTime(LOGIN_LIMITS.timeoutMs)
    expect([closed, logins.count]).toEqual([['silent'], 0])
  })
})

describe('unsent responses', () => {
  test('close only stalled connections, and only while memory is short', () => {
    const memory = new ResponseMemory()
    const reading = holderOf('reading')
    memory.add(reading, 10 * MIB)
    memory.add(holderOf('stalled'), 20 * MIB)
    jest.runAllTimers()
    memory.add(holderOf('later'), 20 * MIB)
    jest.advanceTimersByTime(UNSENT_LIMITS.stallMs - 1)
    expect(closed).toEqual([])
    memory.release(reading, MIB)
    jest.runAllTimers()
    expect([closed, memory.bytes]).toEqual([['stalled'], 29 * MIB])
  })

  test('spare a slow link, and cost the largest tenant first', () => {
    const memory = new ResponseMemory()
    const slow = holderOf('flood', 'slow')
    memory.add(holderOf('busy'), 8 * MIB)
    memory.add(slow, 8 * MIB)
    memory.add(holderOf('flood'), 60 * MIB)
    expect([memory.bytesFor('busy'), memory.bytesFor('flood')]).toEqual([32 * MIB, 76 * MIB])
    slow.sentBytes += UNSENT_LIMITS.progressBytes
    jest.runAllTimers()
    expect(closed).toEqual(['flood'])
  })

  test('show progress within one write', async () => {
    jest.useRealTimers()
    const server = createServer().listen(0, '127.0.0.1')
    await once(server, 'listening')
    const client = connectTo((server.address() as AddressInfo).port, '127.0.0.1')
    const [socket] = (await once(server, 'connection')) as [Socket]
    socket.write(Buffer.alloc(128 * MIB))
    const sentBytes = sentBytesOf(socket)
    client.destroy()
    socket.destroy()
    await once(server.close(), 'close')
    expect(sentBytes).toBeGreaterThan(0)
    expect(sentBytes).toBeLessThan(128 * MIB)
  })

  test('stay within their limit at the expense of the largest tenant', () => {
    const memory = new ResponseMemory()
    memory.add(holderOf('consumer'), 8 * MIB)
    const flood = Array.from({ length: 100 }, () => holderOf('flood'))
    for (const holder of flood) memory.add(holder, MIB)
    expect(closed).toEqual(Array(12).fill('flood'))
    for (const holder of flood) memory.release(holder, MIB)
    expect(memory.bytes).toBe(8 * MIB)
  })
})

test('large requests wait for room, and one tenant cannot take all of it', async () => {
  const requests = new LargeRequests()
  const started: string[] = []
  const failures: (() => void)[] = []
  for (const tenant of ['flood', 'flood', 'flood', 'mirror', 'exporter']) {
    requests
      .run(tenant, (elements) => {
        elements.spend(100_000)
        started.push(tenant)
        return new Promise((_, reject) => failures.push(reject))
      })
      .catch(() => undefined)
    await jest.runAllTimersAsync()
  }
  expect(started).toEqual(['flood', 'flood', 'mirror'])
  for (const fail of failures) fail()
  await jest.runAllTimersAsync()
  expect(started.slice(3)).toEqual(['exporter', 'flood'])
})

test('large fetches that wait for messages leave room for other large requests', async () => {
  const started: string[] = []
  const handlers = [FETCH, METADATA].map((api) => ({
    api,
    respond: () => new Promise(() => started.push(api.name)),
  }))
  const router = new RequestRouter(handlers, systemClock)
  const context = {
    tenant: 'a',
    access: { isAdmitted: true, countRequest: () => 0 },
  } as unknown as RequestContext
  const header = { correlationId: 1, clientId: 'a' }
  const partitions = Array.from({ length: 80_000 }, (_, partition) => ({ partition }))
  const fetch = encodeRequest(FETCH, 4, header, { topics: [{ topic: 'a', partitions }] })
  const metadata = encodeRequest(METADATA, 4, header, {
    topics: Array.from({ length: 600 }, () => ({ name: 'a' })),
  })
  for (const parts of [fetch, fetch, fetch, metadata]) {
    const frame = Buffer.concat(parts).subarray(4)
    void router.respond(readRequestHeader(frame), frame, context, undefined as unknown as SaslSession)
    await jest.runAllTimersAsync()
  }
  expect(started).toEqual(['Fetch', 'Fetch', 'Metadata'])
})
