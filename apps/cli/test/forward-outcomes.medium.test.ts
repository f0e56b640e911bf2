import { once } from 'node:events'
import { createServer, type RequestListener, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, describe, expect, jest, test } from '@jest/globals'
import {
  BODY_BYTES_MAX,
  ConnectionPool,
  type EndpointResponse,
} from '../src/commands/remote/forward/connection-pool.js'
import { resultOf } from '../src/commands/remote/forward/job-result.js'
import { type ForwardOutcome, outcomeOf } from '../src/commands/remote/forward/outcome.js'

function responseOf(status: number, headers = {}, body: string | Buffer = ''): EndpointResponse {
  return { kind: 'response', status, headers, body: Buffer.from(body), isTruncated: false }
}

test.each<[number, object, ForwardOutcome['kind']]>([
  [200, {}, 'delivered'],
  [204, { 'sluice-retry': 'never' }, 'delivered'],
  [302, {}, 'failed'],
  [302, { 'sluice-retry': 'never' }, 'failed'],
  [404, {}, 'failed'],
  [422, { 'sluice-retry': 'Never' }, 'rejected'],
  [429, {}, 'postponed'],
  [500, { 'retry-after': '1', 'sluice-retry': 'later' }, 'failed'],
  [503, {}, 'postponed'],
  [503, { 'sluice-retry': 'never' }, 'rejected'],
])('the status %i with %j counts as %s', (status, headers, kind) => {
  expect(outcomeOf(responseOf(status, headers), []).kind).toBe(kind)
})

test('a DNS error counts as no connection', () => {
  const error = Object.assign(new Error('getaddrinfo ENOTFOUND example.test'), { code: 'ENOTFOUND' })
  expect(outcomeOf({ kind: 'no-response', error, connection: 'none' }, [])).toEqual({
    kind: 'unreachable',
    reason: 'no connection: getaddrinfo ENOTFOUND example.test',
  })
})

test('a secret is removed from an error, even where the excerpt ends inside it', () => {
  const body = `${'x'.repeat(175)} top-secret ${'y'.repeat(100)}`
  expect(outcomeOf(responseOf(500, {}, body), ['top-secret'])).toEqual({
    kind: 'failed',
    reason: `HTTP 500: ${'x'.repeat(175)} *** `,
    cause: 'unknown',
  })
})

test('a result is stored only if it is whole, exact JSON', () => {
  const stored = (body: string | Buffer, isTruncated = false): string =>
    JSON.stringify(resultOf({ ...responseOf(200, {}, body), isTruncated }))
  expect(stored('{ "total": 10.5 }')).toBe('{"total":10.5}')
  expect(stored('')).toBeUndefined()
  expect(() => stored('OK')).toThrow('not JSON')
  expect(() => stored(Buffer.from([0x22, 0xff, 0x22]))).toThrow('not UTF-8')
  expect(() => stored('{"id":9007199254740993}')).toThrow('as a string')
  expect(() => stored('123', true)).toThrow('more than 65536 bytes')
})

describe('a request', () => {
  const MINUTE_MS = 60_000
  /** More than the sockets' buffers hold. */
  const LARGE_BYTES = 64 * 1024 * 1024
  let close: () => void
  afterEach(() => {
    jest.useRealTimers()
    close()
  })

  async function endpointWith(
    listener: RequestListener,
    body = Buffer.from('job'),
  ): Promise<() => Promise<ForwardOutcome>> {
    const server = createServer(listener)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
    const pool = new ConnectionPool(url, 10 * MINUTE_MS)
    close = () => {
      pool.close()
      server.close().closeAllConnections()
    }
    const request = { headers: { 'content-length': String(body.length) }, body }
    return async () => outcomeOf(await pool.post(request, new AbortController().signal), [])
  }

  test.each([
    [6, { kind: 'delivered' }],
    [11, { kind: 'failed', reason: 'no response: timeout after 600000 ms' }],
  ])('with a timeout of ten minutes and a response after %i ends as %j', async (minutes, expected) => {
    const arrived = Promise.withResolvers<ServerResponse>()
    const post = await endpointWith((_request, response) => arrived.resolve(response))
    jest.useFakeTimers({ doNotFake: ['nextTick', 'setImmediate', 'queueMicrotask'] })
    const outcome = post()
    const response = await arrived.promise
    jest.advanceTimersByTime(minutes * MINUTE_MS)
    response.end()
    expect(await outcome).toMatchObject(expected)
  })

  test('reads 64 KiB of an endless body, and closes the connection', async () => {
    const closed = Promise.withResolvers<undefined>()
    const post = await endpointWith((_request, response) => {
      const write = (): boolean => response.write(Buffer.alloc(100_000))
      response.on('drain', write).on('close', () => closed.resolve(undefined))
      write()
    })
    const { response } = (await post()) as Extract<ForwardOutcome, { kind: 'delivered' }>
    expect([response.body.length, response.isTruncated]).toEqual([BODY_BYTES_MAX, true])
    await closed.promise
  })

  test('is retried once if a reused connection is closed, but not if a new one is', async () => {
    const served = new Set<unknown>()
    let [count, closesAll] = [0, false]
    const post = await endpointWith(({ socket }, response) => {
      count++
      if (closesAll || served.has(socket)) socket.destroy()
      else response.end()
      served.add(socket)
    })
    // On a stalled machine, a connection can expire before it is reused.
    let sentCount = 0
    while (count === sentCount) {
      expect((await post()).kind).toBe('delivered')
      sentCount++
    }
    expect(count).toBe(sentCount + 1)
    closesAll = true
    expect((await post()).kind).toBe('failed')
    expect(count).toBe(sentCount + 2)
  })

  test.each([0, LARGE_BYTES])('sends all of its %i bytes after an early 202', async (size) => {
    const received = Promise.withResolvers<number>()
    const post = await endpointWith((request, response) => {
      let count = 0
      request.on('data', (chunk: Buffer) => (count += chunk.length)).on('end', () => received.resolve(count))
      request.socket.on('close', () => received.resolve(count))
      response.writeHead(202).end()
    }, Buffer.alloc(size))
    expect((await post()).kind).toBe('delivered')
    expect(await received.promise).toBe(size)
  })

  test.each([
    [3, 'close'],
    [3, 'keep-alive'],
    [LARGE_BYTES, 'close'],
    [LARGE_BYTES, 'keep-alive'],
  ])(
    'of %i bytes succeeds if the endpoint keeps reading after an early 200 with %s',
    async (size, connection) => {
      let received = Promise.withResolvers<boolean>()
      const post = await endpointWith((request, response) => {
        response.writeHead(200, { connection, 'content-length': 2 }).write('ok')
        request.resume().on('close', () => {
          response.end()
          received.resolve(request.complete)
        })
      }, Buffer.alloc(size))
      for (let i = 0; i < 2; i++) {
        expect([(await post()).kind, await received.promise]).toEqual(['delivered', true])
        received = Promise.withResolvers<boolean>()
      }
    },
  )

  test.each(['close', 'keep-alive'])(
    'fails if the endpoint disconnects after an early 202 with %s',
    async (connection) => {
      const post = await endpointWith(
        ({ socket }, response) => response.writeHead(202, { connection }).end(() => socket.destroy()),
        Buffer.alloc(LARGE_BYTES),
      )
      expect((await post()).kind).toBe('failed')
    },
  )

  test('arrives in full at an endpoint that streams a long response while it reads', async () => {
    const received = Promise.withResolvers<boolean>()
    const post = await endpointWith((request, response) => {
      request.on('close', () => received.resolve(request.complete)).pipe(response)
    }, Buffer.alloc(LARGE_BYTES))
    expect([(await post()).kind, await received.promise]).toEqual(['delivered', true])
  })

  test('ends at an early 413, although the endpoint reads no more', async () => {
    const post = await endpointWith(
      (_request, response) => response.writeHead(413, { 'content-length': 0 }).flushHeaders(),
      Buffer.alloc(LARGE_BYTES),
    )
    expect(await post()).toMatchObject({ reason: 'HTTP 413' })
  })

  test('fails if the endpoint switches protocols', async () => {
    const post = await endpointWith((_request, response) =>
      response.writeHead(101, { connection: 'upgrade', upgrade: 'other' }).end(),
    )
    expect((await post()).kind).toBe('failed')
  })
})
