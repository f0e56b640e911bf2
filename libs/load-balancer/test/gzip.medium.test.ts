import { once } from 'node:events'
import { createServer, get, type IncomingMessage, type OutgoingHttpHeaders, type Server } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { gunzipSync } from 'node:zlib'
import { afterEach, describe, expect, test } from '@jest/globals'
import { AttemptClock } from '@sluice/contracts'
import { systemClock } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { RequestCounts } from '@sluice/service'
import type { RequestIdentities } from '../src/forwarding/request-identity.js'
import { Forwarder } from '../src/forwarding/forwarder.js'
import type { ManagerGroup } from '../src/managers/manager-group.js'
import { ROUTES } from '../src/forwarding/routes.js'
import type { Undelivered } from '../src/forwarding/undelivered.js'
import { World } from './world.js'

describe('a response', () => {
  let world: World
  afterEach(() => world.stop())

  async function ask(headers: OutgoingHttpHeaders): Promise<{ response: IncomingMessage; body: Buffer }> {
    const request = get(`${world.url}/topics`, { headers })
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    const chunks = (await response.toArray()) as Buffer[]
    return { response, body: Buffer.concat(chunks) }
  }

  test.each(['gzip', 'deflate, GZIP;q=0.5', 'br;q=1.0, gzip ; q=0.001'])(
    'is compressed for a client that accepts "%s"',
    async (encoding) => {
      world = await World.start({}, (config) => ({ ...config, gzip: true }))
      world.write[0]!.behaviour = 'huge'
      const { response, body } = await ask({ 'accept-encoding': encoding })
      expect(response.headers).toMatchObject({
        'content-type': 'application/json; charset=utf-8',
        'content-encoding': 'gzip',
        'content-length': String(body.length),
        vary: 'accept-encoding',
      })
      expect(body.length).toBeLessThan(1000)
      expect(JSON.parse(gunzipSync(body).toString())).toEqual({ text: 'x'.repeat(100_000) })
    },
  )

  test.each([undefined, '', 'identity', 'br', 'gzip;q=0', 'gzip; q=0.0, br'])(
    'is not compressed for a client that accepts "%s"',
    async (encoding) => {
      world = await World.start({}, (config) => ({ ...config, gzip: true }))
      world.write[0]!.behaviour = 'huge'
      const { response, body } = await ask(encoding === undefined ? {} : { 'accept-encoding': encoding })
      expect(response.headers).toMatchObject({
        vary: 'accept-encoding',
        'content-length': String(body.length),
      })
      expect(response.headers).not.toHaveProperty('content-encoding')
      expect(JSON.parse(body.toString())).toEqual({ text: 'x'.repeat(100_000) })
    },
  )

  test.each([
    ['is small', true, 'answer'],
    ['is large, without the setting', false, 'huge'],
  ] as const)('that %s is sent unchanged', async (_name, gzip, behaviour) => {
    world = await World.start({}, (config) => ({ ...config, gzip }))
    world.write[0]!.behaviour = behaviour
    const { response, body } = await ask({ 'accept-encoding': 'gzip' })
    expect(response.headers).not.toHaveProperty('content-encoding')
    expect(response.headers).not.toHaveProperty('vary')
    expect(JSON.parse(body.toString())).toBeInstanceOf(Object)
  })
})

describe('a client that disconnects while its response is compressed', () => {
  let server: Server
  afterEach(() => {
    server.close()
  })

  test.each([
    ['gives its messages back', 'receipt', ['receipt']],
    ['has none to give back', '', []],
  ])('%s', async (_name, receipt, returned) => {
    const lost: string[] = []
    const compressed: (() => void)[] = []
    const reply = {
      status: 200,
      isProblem: false,
      headers: [],
      receipt: Buffer.from(receipt),
      body: Buffer.from('{}'),
    }
    const manager = {
      address: { label: '' },
      awaited: () => undefined,
      noteResponse: () => undefined,
      relay: () => ({ call: () => Promise.resolve(reply) }),
    }
    const forwarder = new Forwarder(
      {
        requestTimeoutMs: 60_000,
        waitTimeoutMs: 60_000,
        requestsMax: 1,
        pollsMax: 1,
        responseBytesMax: 1000,
      },
      {
        clock: systemClock,
        attemptClock: new AttemptClock(systemClock),
        identities: { of: () => ({ id: '', isClientSupplied: false }) } as unknown as RequestIdentities,
        undelivered: { add: (bytes: Uint8Array) => lost.push(String(bytes)) } as unknown as Undelivered,
        confirmations: { responding: () => undefined },
        unsent: { add: () => () => undefined },
        requests: new RequestCounts(),
        encode: (plain, _request, done) => compressed.push(() => done(plain)),
      },
    )
    const group = { component: 'read-manager', next: () => manager } as unknown as ManagerGroup
    const rule = ROUTES.find(({ method, path }) => method === 'GET' && path === '/consumer/consume')!
    let isClosed = false
    server = createServer((request, response) => {
      response.once('close', () => (isClosed = true))
      forwarder.forward(rule, group, { request, response, id: '', body: null })
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    client.write('GET /consumer/consume HTTP/1.1\r\nhost: localhost\r\n\r\n')
    await eventually(() => expect(compressed).toHaveLength(1))
    expect(forwarder.openCount).toBe(1)
    client.destroy()
    await eventually(() => expect(isClosed).toBe(true))
    compressed[0]!()
    expect(lost).toEqual(returned)
    expect(forwarder.openCount).toBe(0)
    forwarder.close()
  })
})
