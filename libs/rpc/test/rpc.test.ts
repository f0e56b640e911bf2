import http from 'node:http'
import net from 'node:net'
import { afterEach, describe, expect, test } from '@jest/globals'
import { BUILD_VERSION, SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  type RpcCaller,
  type RpcError,
  type RpcHandlers,
  type RpcIdentity,
  RpcLink,
  type RpcLinkOptions,
  type RpcLimits,
  RpcServer,
  type RpcServerOptions,
} from '@sluice/rpc'
import { OFFER, PROTOCOL_VERSIONS } from '../src/protocol.js'

const opened: (() => unknown)[] = []

afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close()
})

const BROKER: RpcIdentity = { clusterId: 'c1', nodeId: 'broker-1', role: 'broker' }
const MANAGER: RpcIdentity = { clusterId: 'c1', nodeId: 'manager-1', role: 'manager' }

interface Served {
  readonly port: number
  readonly rpc: RpcServer
  stop(): Promise<void>
}

async function serve(
  handlers: Partial<RpcHandlers>,
  options: {
    port?: number
    identity?: RpcIdentity
    limits?: Partial<RpcLimits>
    admit?: RpcServerOptions['admit']
    onError?: (error: Error) => void
  } = {},
): Promise<Served> {
  const server = http.createServer((_, response) => response.end('plain'))
  const rpc = new RpcServer({
    identity: () => options.identity ?? BROKER,
    handlers: {
      request: handlers.request ?? ((_, payload) => payload),
      message: handlers.message ?? (() => undefined),
      ...(handlers.receiving && { receiving: handlers.receiving }),
    },
    encodeError: (error) => ({ code: 'TEST', message: (error as Error).message, outcome: 'no' }),
    ...(options.limits === undefined ? {} : { limits: options.limits }),
    ...(options.admit === undefined ? {} : { admit: options.admit }),
    ...(options.onError === undefined ? {} : { onError: options.onError }),
  })
  rpc.attach(server)
  await new Promise<void>((resolve) => server.listen(options.port ?? 0, '127.0.0.1', resolve))
  const stop = async (): Promise<void> => {
    await rpc.close()
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  }
  opened.push(stop)
  return { port: (server.address() as net.AddressInfo).port, rpc, stop }
}

function link(port: number, options: Partial<RpcLinkOptions> = {}): RpcLink {
  const made = new RpcLink({
    host: '127.0.0.1',
    port,
    identity: MANAGER,
    random: new SeededRandom(1),
    ...options,
  })
  opened.push(() => made.close())
  return made
}

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (payload: Uint8Array): string => new TextDecoder().decode(payload)
const TIME = { timeoutMs: 5000 }

/** Returns the error of a request, and marks its rejection as handled. */
function rejectionOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => 'it did not fail',
    (error: unknown) => error,
  )
}

async function closedPort(): Promise<number> {
  const server = net.createServer()
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as net.AddressInfo
  await new Promise((resolve) => server.close(resolve))
  return port
}

describe('large frames', () => {
  const large = new Uint8Array(1024 * 1024)

  test('a small request overtakes the large ones beyond the window, and an abandoned one is never sent', async () => {
    const methods: number[] = []
    const { port } = await serve({
      request: (method) => {
        methods.push(method)
        return bytes('')
      },
    })
    const client = link(port)
    await client.request(0, bytes('connect'), TIME)
    const abandoned = new AbortController()
    const requests = [1, 2, 3, 4, 5].map((method) =>
      rejectionOf(
        client.request(method, large, { ...TIME, signal: method === 4 ? abandoned.signal : undefined }),
      ),
    )
    abandoned.abort()
    await Promise.all([...requests, client.request(9, bytes('small'), TIME)])
    expect(methods).toEqual([0, 1, 2, 9, 3, 5])
  })

  test('a server reports the method of a frame that has only partly arrived', async () => {
    const methods = new Set<number>()
    const { port } = await serve({ receiving: (method) => void methods.add(method) })
    await link(port).request(7, large, TIME)
    expect([...methods]).toEqual([7])
  })
})

describe('requests', () => {
  test('concurrent requests each receive their own response, in any order', async () => {
    const { port } = await serve({
      request: async (method, payload) => {
        if (method % 3 === 0) await new Promise((resolve) => setImmediate(resolve))
        return bytes(`${method}:${text(payload)}`)
      },
    })
    const client = link(port)
    const responses = await Promise.all(
      Array.from({ length: 2000 }, (_, i) => client.request(i % 100, bytes(`p${i}`), TIME)),
    )
    expect(responses.map(text)).toEqual(Array.from({ length: 2000 }, (_, i) => `${i % 100}:p${i}`))
  })

  test('large and empty payloads arrive whole', async () => {
    const { port } = await serve({})
    const client = link(port)
    const large = new Uint8Array(5_000_000).map((_, i) => i * 7)
    expect(Buffer.compare(await client.request(1, large, TIME), large)).toBe(0)
    expect(await client.request(1, new Uint8Array(0), TIME)).toHaveLength(0)
  })

  test('a remote error carries the details that the peer sent', async () => {
    const { port } = await serve({
      request: () => {
        throw new Error('no such thing')
      },
    })
    await expect(link(port).request(1, bytes(''), TIME)).rejects.toMatchObject({
      code: 'REMOTE',
      outcome: 'no',
      remote: { code: 'TEST', message: 'no such thing' },
    })
  })

  test('one-way messages arrive in order and have no response', async () => {
    const got: string[] = []
    const { port } = await serve({ message: (method, payload) => got.push(`${method}${text(payload)}`) })
    const client = link(port)
    await client.request(1, bytes(''), TIME)
    for (let i = 0; i < 5; i++) expect(client.send(30, bytes(String(i)))).toBe(true)
    await eventually(() => expect(got).toEqual(['300', '301', '302', '303', '304']))
  })

  test('the same port serves plain HTTP', async () => {
    const { port } = await serve({})
    const body = await new Promise<string>((resolve, reject) => {
      http
        .get({ port, host: '127.0.0.1', path: '/health', agent: false }, (response) => {
          response.setEncoding('utf8').on('data', resolve)
        })
        .on('error', reject)
    })
    expect(body).toBe('plain')
  })
})

describe('failures', () => {
  test('a closed port causes CONNECT_FAILED with the outcome no', async () => {
    await expect(link(await closedPort()).request(1, bytes(''), TIME)).rejects.toMatchObject({
      code: 'CONNECT_FAILED',
      outcome: 'no',
    })
  })

  test('an IPv6 address in brackets is not resolved as a host name', async () => {
    const failure = await rejectionOf(link(await closedPort(), { host: '[::1]' }).request(1, bytes(''), TIME))
    expect(failure).toMatchObject({ code: 'CONNECT_FAILED' })
    expect((failure as Error).message).not.toMatch(/ENOTFOUND|EAI_AGAIN/)
  })

  test('a late response causes TIMEOUT, and is dropped', async () => {
    let respondLate: ((payload: Uint8Array) => void) | undefined
    const { port } = await serve({
      request: (method, payload) =>
        method === 1 ? new Promise((resolve) => (respondLate = resolve)) : payload,
    })
    const client = link(port)
    await client.request(2, bytes('connects'), TIME)
    await expect(client.request(1, bytes(''), { timeoutMs: 60 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      outcome: 'unknown',
    })
    await eventually(() => expect(respondLate).toBeDefined())
    respondLate!(bytes('late'))
    expect(text(await client.request(2, bytes('next'), TIME))).toBe('next')
  })

  test('a request in flight fails with CONNECTION_LOST when the server stops, and the link reconnects', async () => {
    const first = await serve({ request: () => new Promise(() => undefined) })
    const downs: Error[] = []
    const client = link(first.port, { onDown: (error) => downs.push(error) })
    const call = client.request(1, bytes(''), TIME)
    const failure = rejectionOf(call)
    await eventually(() => expect(first.rpc.connectionCount).toBe(1))
    await first.stop()
    expect(await failure).toMatchObject({ code: 'CONNECTION_LOST', outcome: 'unknown' })
    expect(downs).toHaveLength(1)
    await serve({}, { port: first.port })
    await eventually(async () => expect(text(await client.request(1, bytes('back'), TIME))).toBe('back'))
  })

  test('an aborted request rejects with the reason', async () => {
    const { port } = await serve({ request: () => new Promise(() => undefined) })
    const abort = new AbortController()
    const call = link(port).request(1, bytes(''), { ...TIME, signal: abort.signal })
    const failure = rejectionOf(call)
    await new Promise((resolve) => setImmediate(resolve))
    abort.abort(new Error('changed my mind'))
    expect(await failure).toMatchObject({ message: 'changed my mind' })
  })

  test('closing rejects pending and new requests', async () => {
    const { port } = await serve({ request: () => new Promise(() => undefined) })
    const client = link(port)
    const call = client.request(1, bytes(''), TIME)
    const failure = rejectionOf(call)
    await eventually(() => expect(client.connected).toBe(true))
    await client.close()
    expect(await failure).toMatchObject({ code: 'CLOSED' })
    await expect(client.request(1, bytes(''), TIME)).rejects.toMatchObject({ code: 'CLOSED' })
  })

  test('too many requests in flight cause OVERLOADED with the outcome no', async () => {
    const { port } = await serve({ request: () => new Promise(() => undefined) })
    const client = link(port, { limits: { inFlightMax: 2 } })
    const waiting = [client.request(1, bytes(''), TIME), client.request(1, bytes(''), TIME)]
    const closed = Promise.allSettled(waiting)
    await eventually(() => expect(client.connected).toBe(true))
    await expect(client.request(1, bytes(''), TIME)).rejects.toMatchObject({
      code: 'OVERLOADED',
      outcome: 'no',
    })
    await client.close()
    await closed
  })

  test('requests that can wait leave half of the requests in flight to the others', async () => {
    const { port } = await serve({
      request: (method, payload) => (method === 1 ? new Promise(() => undefined) : payload),
    })
    const client = link(port, { limits: { inFlightMax: 2 } })
    void rejectionOf(client.request(1, bytes(''), { ...TIME, canWait: true }))
    await expect(client.request(2, bytes(''), { ...TIME, canWait: true })).rejects.toMatchObject({
      code: 'OVERLOADED',
      outcome: 'no',
    })
    expect(text(await client.request(2, bytes('ack'), TIME))).toBe('ack')
  })

  test('a full write buffer rejects requests and drops one-way messages', async () => {
    const { port } = await serve({})
    const client = link(port, { limits: { writeBufferBytesMax: 1000 } })
    await client.request(1, bytes(''), TIME)
    expect(client.send(1, new Uint8Array(2000))).toBe(false)
    await expect(client.request(1, new Uint8Array(2000), TIME)).rejects.toMatchObject({
      code: 'OVERLOADED',
      outcome: 'no',
    })
  })

  test('an oversized frame closes the connection instead of filling memory', async () => {
    const { port } = await serve({}, { limits: { frameBytesMax: 1000 } })
    await expect(link(port).request(1, new Uint8Array(2000), TIME)).rejects.toMatchObject({
      code: 'CONNECTION_LOST',
    })
  })

  test('a silent peer is disconnected', async () => {
    const silent = net.createServer((socket) => {
      socket.on('error', () => undefined)
      socket.once('data', () => {
        socket.write(
          'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: sluice-rpc/2\r\nx-sluice-cluster: c1\r\nx-sluice-node: broker-1\r\n\r\n',
        )
      })
    })
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
    opened.push(() => new Promise((resolve) => silent.close(resolve)))
    const client = link((silent.address() as net.AddressInfo).port, { limits: { pingMs: 20, silentMs: 80 } })
    await expect(client.request(1, bytes(''), TIME)).rejects.toThrow('received nothing from the peer')
    await client.close()
  })
})

/** Accepts connections, responds to the upgrade with `answer` (never, if undefined), and then stays silent. */
async function mute(
  response?: string,
): Promise<{ readonly port: number; readonly sockets: Set<net.Socket> }> {
  const sockets = new Set<net.Socket>()
  const server = net.createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket)
    socket.on('error', () => undefined)
    socket.on('close', () => sockets.delete(socket))
    socket.once('data', () => {
      if (response !== undefined) socket.write(response)
    })
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  opened.push(() => {
    for (const socket of sockets) socket.destroy()
    return new Promise((resolve) => server.close(resolve))
  })
  return { port: (server.address() as net.AddressInfo).port, sockets }
}

function upgraded(protocol: string): string {
  return `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\nx-sluice-cluster: c1\r\nx-sluice-node: broker-1\r\n\r\n`
}

describe("a caller's signal", () => {
  async function hanging(): Promise<{
    readonly client: RpcLink
    readonly callers: RpcCaller[]
    readonly messages: number[]
  }> {
    const callers: RpcCaller[] = []
    const messages: number[] = []
    const { port } = await serve({
      request(method, payload, _peer, caller) {
        if (method === 2) return payload
        callers.push(caller)
        return new Promise(() => undefined)
      },
      message: (method) => messages.push(method),
    })
    const client = link(port)
    await client.request(2, bytes('connects'), TIME)
    return { client, callers, messages }
  }

  const abortedOf = (callers: readonly RpcCaller[]): boolean[] => callers.map(({ signal }) => signal.aborted)

  test('aborts when that request times out, even if the handler reads it only later', async () => {
    const { client, callers, messages } = await hanging()
    void rejectionOf(client.request(1, bytes(''), TIME))
    await rejectionOf(client.request(1, bytes(''), { timeoutMs: 30 }))
    await client.request(2, bytes('follows'), TIME)
    expect(abortedOf(callers)).toEqual([false, true])
    expect(messages).toEqual([])
  })

  test('aborts when the request is cancelled', async () => {
    const { client, callers } = await hanging()
    const abort = new AbortController()
    void rejectionOf(client.request(1, bytes(''), { ...TIME, signal: abort.signal }))
    await client.request(2, bytes('follows'), TIME)
    expect(abortedOf(callers)).toEqual([false])
    abort.abort()
    await client.request(2, bytes('follows'), TIME)
    expect(abortedOf(callers)).toEqual([true])
  })

  test('aborts when the connection closes', async () => {
    const { client, callers } = await hanging()
    void rejectionOf(client.request(1, bytes(''), TIME))
    await client.request(2, bytes('follows'), TIME)
    await client.close()
    await eventually(() => expect(abortedOf(callers)).toEqual([true]))
  })
})

describe('while there is no connection', () => {
  test('a request times out with the outcome no', async () => {
    const { port } = await mute()
    const client = link(port, { limits: { connectTimeoutMs: 60_000 } })
    await expect(client.request(1, bytes(''), { timeoutMs: 30 })).rejects.toMatchObject({
      code: 'CONNECT_FAILED',
      outcome: 'no',
    })
  })

  test('a request can be aborted', async () => {
    const { port } = await mute()
    const abort = new AbortController()
    const client = link(port, { limits: { connectTimeoutMs: 60_000 } })
    const failure = rejectionOf(client.request(1, bytes(''), { timeoutMs: 60_000, signal: abort.signal }))
    abort.abort(new Error('changed my mind'))
    expect(await failure).toMatchObject({ message: 'changed my mind' })
  })

  test('the limits on requests and buffered bytes still apply', async () => {
    const { port } = await mute()
    const few = link(port, { limits: { inFlightMax: 1 } })
    const small = link(port, { limits: { writeBufferBytesMax: 1000 } })
    const waiting = [
      rejectionOf(few.request(1, bytes(''), TIME)),
      rejectionOf(small.request(1, bytes(''), TIME)),
    ]
    for (const call of [few.request(1, bytes(''), TIME), small.request(1, new Uint8Array(990), TIME)])
      await expect(call).rejects.toMatchObject({ code: 'OVERLOADED', outcome: 'no' })
    await Promise.all([few.close(), small.close()])
    for (const failure of await Promise.all(waiting))
      expect(failure).toMatchObject({ code: 'CLOSED', outcome: 'no' })
  })

  test('requests are queued and later sent in order, except abandoned ones', async () => {
    const got: string[] = []
    const { port } = await serve({
      request: (_, payload) => {
        got.push(text(payload))
        return payload
      },
    })
    const client = link(port)
    const abort = new AbortController()
    const first = client.request(1, bytes('a'), TIME)
    const second = rejectionOf(client.request(1, bytes('b'), { ...TIME, signal: abort.signal }))
    const third = client.request(1, bytes('c'), TIME)
    abort.abort(new Error('not this one'))
    await Promise.all([first, second, third])
    expect(got).toEqual(['a', 'c'])
  })
})

describe('isolation of requests', () => {
  const LIMITS = { frameBytesMax: 1000 }

  test('an oversized request is rejected before it is sent, and an oversized message is dropped', async () => {
    const { port } = await serve({}, { limits: LIMITS })
    const client = link(port, { limits: LIMITS })
    expect(await client.request(1, new Uint8Array(992), TIME)).toHaveLength(992)
    await expect(client.request(1, new Uint8Array(993), TIME)).rejects.toMatchObject({
      code: 'PROTOCOL',
      outcome: 'no',
    })
    expect(client.send(1, new Uint8Array(993))).toBe(false)
    expect(client.connected).toBe(true)
  })

  test('an oversized response becomes an error, and the connection stays open', async () => {
    const { port } = await serve({ request: (method) => new Uint8Array(method) }, { limits: LIMITS })
    const client = link(port, { limits: LIMITS })
    expect(await client.request(992, bytes(''), TIME)).toHaveLength(992)
    await expect(client.request(993, bytes(''), TIME)).rejects.toMatchObject({
      code: 'REMOTE',
      remote: { message: 'a response of 993 bytes exceeds the limit of 992 bytes' },
    })
    expect(client.connected).toBe(true)
  })

  test('the server rejects requests beyond its in-flight limit with the outcome no', async () => {
    let respond: (payload: Uint8Array) => void = () => undefined
    const { port } = await serve(
      { request: () => new Promise((resolve) => (respond = resolve)) },
      { limits: { inFlightMax: 1 } },
    )
    const client = link(port)
    const first = client.request(1, bytes(''), TIME)
    await expect(client.request(1, bytes(''), TIME)).rejects.toMatchObject({
      code: 'REMOTE',
      outcome: 'no',
      remote: { code: 'OVERLOADED' },
    })
    respond(bytes('done'))
    expect(text(await first)).toBe('done')
    let freed = ''
    const next = client.request(1, bytes(''), TIME).then((payload) => (freed = text(payload)))
    await eventually(() => {
      respond(bytes('again'))
      expect(freed).toBe('again')
    })
    await next
  })
})

describe('hung peers', () => {
  test('closing a link disconnects a peer that does not close its side', async () => {
    const { port, sockets } = await mute(upgraded('sluice-rpc/2'))
    const client = link(port)
    await eventually(() => expect(client.connected).toBe(true))
    await client.close()
    await eventually(() => {
      // Writing is how a peer that only hangs learns that its connection is gone.
      for (const socket of sockets) socket.write('x')
      expect(sockets.size).toBe(0)
    })
  })

  test('a rejected caller that stays connected does not keep the server from closing', async () => {
    const served = await serve({})
    const socket = net.connect({ port: served.port, host: '127.0.0.1', allowHalfOpen: true })
    opened.push(() => socket.destroy())
    socket.on('error', () => undefined)
    const responded = new Promise<string>((resolve) =>
      socket.once('data', (chunk: Buffer) => resolve(chunk.toString())),
    )
    socket.write('GET /other HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: sluice-rpc/2\r\n\r\n')
    expect(await responded).toMatch(/^HTTP\/1\.1 404 /)
    await served.stop()
  })

  test('a stalled process does not treat its peers as dead', async () => {
    const { port } = await serve({})
    const downs: Error[] = []
    const client = link(port, { limits: { pingMs: 50, silentMs: 400 }, onDown: (error) => downs.push(error) })
    await client.request(1, bytes(''), TIME)
    const until = performance.now() + 600
    while (performance.now() < until);
    expect(text(await client.request(1, bytes('here'), TIME))).toBe('here')
    expect(downs).toEqual([])
  })
})

test('an unknown kind of frame closes the connection with PROTOCOL', async () => {
  const errors: Error[] = []
  const { port } = await serve({}, { onError: (error) => errors.push(error) })
  const socket = net.connect(port, '127.0.0.1')
  opened.push(() => socket.destroy())
  socket.on('error', () => undefined)
  const closed = new Promise((resolve) => socket.once('close', resolve))
  socket.once('data', () => socket.write(Buffer.from('0800000063020000' + '00000000', 'hex')))
  socket.write(
    'GET /rpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: sluice-rpc/2\r\nx-sluice-cluster: c1\r\nx-sluice-node: m\r\nx-sluice-role: manager\r\n\r\n',
  )
  await closed
  expect(errors).toMatchObject([{ code: 'PROTOCOL' }])
})

/** Sends the upgrade request of another protocol version and returns the server's response. */
function hello(port: number, upgrade: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = net.connect(port, '127.0.0.1')
    socket.on('error', reject)
    let response = ''
    socket.on('data', (chunk) => {
      response += chunk.toString('latin1')
      const isWhole = response.startsWith('HTTP/1.1 101')
        ? response.includes('\r\n\r\n')
        : response.endsWith('}')
      if (!isWhole) return
      socket.destroy()
      resolve(response)
    })
    socket.write(
      `GET /rpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: ${upgrade}\r\nx-sluice-cluster: c1\r\nx-sluice-node: m\r\nx-sluice-role: manager\r\nx-sluice-version: 7.0.0\r\n\r\n`,
    )
  })
}

describe('admission', () => {
  test('the caller rejects a version that it did not offer, and names both versions', async () => {
    const { port } = await mute(upgraded('sluice-rpc/9'))
    const told: RpcError[] = []
    const client = link(port, { onUnsupported: (error) => told.push(error) })
    await expect(client.request(1, bytes(''), TIME)).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      outcome: 'no',
      message: expect.stringMatching(
        new RegExp(
          `version ${BUILD_VERSION} supports ${OFFER}, but the peer \\(unknown version\\) supports sluice-rpc/9: upgrade`,
        ),
      ),
    })
    await expect(client.request(1, bytes(''), TIME)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    expect(told).toHaveLength(1)
  })

  test('the server rejects a caller without a common version, and names both versions', async () => {
    const { port } = await serve({}, {})
    const response = await hello(port, 'sluice-rpc/9, sluice-rpc/8')
    expect(response).toMatch(/^HTTP\/1.1 426 /)
    expect(response).toContain(`Upgrade: ${OFFER}\r\n`)
    const body = JSON.parse(response.slice(response.indexOf('{'))) as { message: string }
    expect(body).toMatchObject({ code: 'UNSUPPORTED_VERSION', component: 'broker', outcome: 'no' })
    expect(body.message).toContain(`version ${BUILD_VERSION} supports ${OFFER}`)
    expect(body.message).toContain(
      '(version 7.0.0) supports sluice-rpc/9, sluice-rpc/8: upgrade the older process',
    )
  })

  test.each(PROTOCOL_VERSIONS.map((version) => [version]))(
    'a caller of the future, or of version %i only, gets the newest version that both speak',
    async (version) => {
      const { port } = await serve({}, {})
      expect(await hello(port, `sluice-rpc/${version}`)).toContain(`Upgrade: sluice-rpc/${version}\r\n`)
      const offer = `sluice-rpc/99,${PROTOCOL_VERSIONS.map((known) => `sluice-rpc/${known}`)
        .reverse()
        .join(',')}`
      expect(await hello(port, offer)).toContain(`Upgrade: sluice-rpc/${PROTOCOL_VERSIONS[0]}\r\n`)
    },
  )

  test.each([
    { name: 'another cluster', client: { ...MANAGER, clusterId: 'c2' }, message: 'belongs to cluster c1' },
    {
      name: 'no cluster, without being an administrator',
      client: { ...MANAGER, clusterId: '' },
      message: 'cluster c1',
    },
  ])('$name is rejected with a reason and the outcome no', async ({ client, message }) => {
    const { port } = await serve({})
    const call = link(port, { identity: client }).request(1, bytes(''), TIME)
    await expect(call).rejects.toMatchObject({ code: 'REFUSED', outcome: 'no' })
    await expect(call).rejects.toThrow(message)
  })

  test('an administrator without a cluster is admitted', async () => {
    const { port } = await serve({})
    const admin: RpcIdentity = { clusterId: '', nodeId: 'admin', role: 'admin' }
    expect(text(await link(port, { identity: admin }).request(1, bytes('in'), TIME))).toBe('in')
  })

  test('the caller rejects an unexpected node', async () => {
    const { port } = await serve({})
    await expect(link(port, { expectNode: 'broker-2' }).request(1, bytes(''), TIME)).rejects.toThrow(
      'expected node broker-2 at this address, but found broker-1',
    )
  })

  test('a rejected caller receives the reason', async () => {
    const { port } = await serve({}, { admit: () => ({ code: 'BROKER_FENCED', message: 'not today' }) })
    const rejections: unknown[] = []
    const caller = link(port, { onRefused: (rejection) => rejections.push(rejection) })
    await expect(caller.request(1, bytes(''), TIME)).rejects.toThrow('not today')
    expect(rejections[0]).toEqual({ code: 'BROKER_FENCED', message: 'not today' })
  })
})

describe('responses that exceed the write buffer', () => {
  const MIB = 1024 * 1024
  const large = new Uint8Array(4 * MIB)

  async function ask(count: number): Promise<{ readonly ends: unknown[]; readonly closes: Error[] }> {
    const [ends, closes]: [unknown[], Error[]] = [[], []]
    const { port } = await serve(
      { request: (method, payload) => (method === 1 ? large : payload) },
      { limits: { writeBufferBytesMax: 16 * MIB }, onError: (error) => void closes.push(error) },
    )
    const client = link(port)
    await Promise.all(
      [...Array<number>(count).fill(1), 2].map((method) =>
        client.request(method, bytes('small'), { timeoutMs: 60_000 }).then(
          ({ length }) => ends.push(length),
          (error: unknown) => ends.push((error as RpcError).remote),
        ),
      ),
    )
    return { ends, closes }
  }

  test('wait for a peer that is reading, and a small one overtakes them', async () => {
    const { ends, closes } = await ask(15)
    expect(ends.filter((end) => end === large.length)).toHaveLength(15)
    expect(ends.indexOf('small'.length)).toBeLessThan(4)
    expect(closes).toEqual([])
  })

  test('fail alone beyond the limit, with an unknown outcome', async () => {
    const { ends, closes } = await ask(40)
    expect(ends).toContain(large.length)
    expect(ends).toContain('small'.length)
    expect(ends).toContainEqual(expect.objectContaining({ code: 'OVERLOADED', outcome: 'unknown' }))
    expect(closes).toEqual([])
  })
})
