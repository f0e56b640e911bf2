import { request } from 'node:http'
import { connect } from 'node:net'
import { json, text } from 'node:stream/consumers'
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib'
import { afterEach, describe, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import type { LoadBalancerConfig } from '../src/config.js'
import { type Failure, World } from './world.js'

let world: World

afterEach(() => world.stop())

const start = async (limits: Partial<LoadBalancerConfig> = {}): Promise<void> => {
  world = await World.start({ write: 1, read: 1 }, (config) => ({
    ...config,
    ...limits,
  }))
}

interface Reply {
  readonly status: number | undefined
  readonly body: Failure
}

/** Sends the pieces of a body chunked, without its length, as .NET and others do. */
function post(pieces: readonly Buffer[], headers: Record<string, string> = {}): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const outgoing = request(
      `${world.url}/producer/produce`,
      {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'transfer-encoding': 'chunked', ...headers },
      },
      (response) => {
        json(response).then((body) => resolve({ status: response.statusCode, body: body as Failure }), reject)
      },
    )
    outgoing.on('error', reject)
    for (const piece of pieces) outgoing.write(piece)
    outgoing.end()
  })
}

const bodies = (): string[] => world.write[0]!.requests.map(({ body }) => body)

describe('a body without a length', () => {
  test('counts against the budget with the bytes received', async () => {
    await start({ bodiesBytesMax: 100_000 })
    world.write[0]!.behaviour = 'silence'
    const waiting = Promise.allSettled(
      Array.from({ length: 20 }, (_, i) => post([Buffer.from(`{"n":${i}}`)])),
    )
    await eventually(() => expect(bodies()).toHaveLength(20))
    world.write[0]!.behaviour = 'answer'
    expect((await post([Buffer.alloc(50_000, 'a'), Buffer.alloc(40_000, 'b')])).status).toBe(201)
    expect(bodies().at(-1)).toBe('a'.repeat(50_000) + 'b'.repeat(40_000))
    await world.stop()
    await waiting
  })

  test('is rejected above a limit, and its budget is freed', async () => {
    await start({ bodyBytesMax: 200_000, bodiesBytesMax: 150_000 })
    const piece = Buffer.alloc(60_000, 'x')
    for (let i = 0; i < 3; i++)
      expect(await post([piece, piece, piece])).toMatchObject({
        status: 503,
        body: { code: 'OVERLOADED', component: 'load-balancer', outcome: 'no' },
      })
    await world.stop()
    await start({ bodyBytesMax: 100_000 })
    expect(await post([piece, piece])).toMatchObject({ status: 413, body: { code: 'PAYLOAD_TOO_LARGE' } })
    expect((await post([piece])).status).toBe(201)
    expect(bodies()).toHaveLength(1)
  })
})

describe('a stalled upload', () => {
  const head = 'POST /producer/produce HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n'

  test('uses no budget for bytes that do not arrive', async () => {
    await start({ bodiesBytesMax: 200_000 })
    const stalled = Array.from({ length: 20 }, () => {
      const socket = connect(world.port, '127.0.0.1')
      socket.write(`${head}content-length: 150000\r\n\r\n{`)
      return socket
    })
    expect((await post([Buffer.alloc(100_000, 'x')])).status).toBe(201)
    for (const socket of stalled) socket.destroy()
  })

  test('ends with an error, and its budget is freed', async () => {
    await start({ bodiesBytesMax: 150_000, idleTimeoutMs: 1000 })
    const socket = connect(world.port, '127.0.0.1')
    socket.write(`${head}content-length: 140000\r\n\r\n${'x'.repeat(130_000)}`)
    const response = await text(socket)
    expect(response).toMatch(
      /^HTTP\/1\.1 408 [^]*"code":"REQUEST_TIMEOUT"[^]*"retriable":true,"outcome":"no"/,
    )
    // The idle timeout applies to this upload too, so a slow machine may need another attempt.
    await eventually(async () => expect((await post([Buffer.alloc(100_000, 'x')])).status).toBe(201))
    expect(new Set(bodies())).toEqual(new Set(['x'.repeat(100_000)]))
  })
})

describe('a compressed body', () => {
  const plain = '{"message":"Müller"}'

  test.each([
    ['gzip', gzipSync(plain)],
    ['GZIP', gzipSync(plain)],
    ['deflate', deflateSync(plain)],
    ['br', brotliCompressSync(plain)],
    ['identity', Buffer.from(plain)],
  ])('%s reaches the manager decompressed', async (encoding, packed) => {
    await start()
    expect((await post([packed], { 'content-encoding': encoding })).status).toBe(201)
    expect(bodies()).toEqual([plain])
    expect(world.write[0]!.requests[0]!.headers).not.toHaveProperty('content-encoding')
  })

  test('is limited by its decompressed size', async () => {
    await start({ bodyBytesMax: 100_000 })
    const bomb = gzipSync(Buffer.alloc(100_000_000))
    expect(bomb.length).toBeLessThan(100_000)
    expect(await post([bomb], { 'content-encoding': 'gzip' })).toMatchObject({
      status: 413,
      body: { code: 'PAYLOAD_TOO_LARGE' },
    })
    expect(bodies()).toEqual([])
  })

  test.each([
    ['gzip', Buffer.from(plain), 400, 'INVALID_REQUEST'],
    ['gzip', gzipSync(plain).subarray(0, -9), 400, 'INVALID_REQUEST'],
    ['zip', Buffer.from(plain), 415, 'UNSUPPORTED_MEDIA_TYPE'],
    ['gzip, br', Buffer.from(plain), 415, 'UNSUPPORTED_MEDIA_TYPE'],
  ])('that is not valid %s is rejected', async (encoding, packed, status, code) => {
    await start()
    expect(await post([packed], { 'content-encoding': encoding })).toMatchObject({ status, body: { code } })
    expect(bodies()).toEqual([])
  })
})
