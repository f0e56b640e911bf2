import http from 'node:http'
import net from 'node:net'
import { inspect } from 'node:util'
import { afterEach, describe, expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import {
  ClusterSecrets,
  type RpcError,
  type RpcIdentity,
  RpcLink,
  type RpcLinkOptions,
  type RpcPeer,
  RpcServer,
  type RpcServerOptions,
} from '@sluice/rpc'
import { PROOF_BYTES } from '../src/cluster-secrets.js'
import { FrameKind, packFrames } from '../src/frame.js'

const opened: (() => unknown)[] = []

afterEach(async () => {
  for (const close of opened.splice(0).reverse()) await close()
})

const OLD = 'the-old-secret-of-the-cluster'
const NEW = 'the-new-secret-of-the-cluster'
const OTHER = 'the-secret-of-another-cluster'

const BROKER: RpcIdentity = { clusterId: 'c1', nodeId: 'broker-1', role: 'broker' }
const MANAGER: RpcIdentity = { clusterId: 'c1', nodeId: 'manager-1', role: 'manager' }
const TIME = { timeoutMs: 5000 }

const knowing = (identity: RpcIdentity, secrets: string | undefined): RpcIdentity =>
  secrets === undefined ? identity : { ...identity, credentials: { secrets: ClusterSecrets.parse(secrets) } }

interface Served {
  readonly port: number
  readonly calls: string[]
  readonly strangers: RpcPeer[]
}

async function serve(secrets: string | undefined, options: Partial<RpcServerOptions> = {}): Promise<Served> {
  const calls: string[] = []
  const strangers: RpcPeer[] = []
  const server = http.createServer()
  const rpc = new RpcServer({
    identity: () => knowing(BROKER, secrets),
    handlers: {
      request: (_, payload) => {
        calls.push(Buffer.from(payload).toString())
        return payload
      },
      message: (_, payload) => void calls.push(Buffer.from(payload).toString()),
    },
    encodeError: () => ({}),
    onUntrusted: (peer) => void strangers.push(peer),
    ...options,
  })
  rpc.attach(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  opened.push(async () => {
    await rpc.close()
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  })
  return { port: (server.address() as net.AddressInfo).port, calls, strangers }
}

function link(port: number, secrets: string | undefined, options: Partial<RpcLinkOptions> = {}): RpcLink {
  const made = new RpcLink({
    host: '127.0.0.1',
    port,
    identity: knowing(MANAGER, secrets),
    random: new SeededRandom(1),
    ...options,
  })
  opened.push(() => made.close())
  return made
}

const ask = async (caller: RpcLink): Promise<string> =>
  Buffer.from(await caller.request(1, Buffer.from('hello'), TIME)).toString()

describe('two processes with a cluster secret', () => {
  test.each([
    { caller: OLD, callee: OLD, when: 'both know the same one' },
    { caller: OLD, callee: `${NEW},${OLD}`, when: 'the callee has a new one beside it' },
    { caller: `${NEW} ${OLD}`, callee: OLD, when: 'the caller has a new one beside it' },
    { caller: undefined, callee: `${NEW},none`, when: 'the callee takes those without one' },
    { caller: `${NEW},none`, callee: undefined, when: 'the caller takes those without one' },
    { caller: `${NEW},none`, callee: NEW, when: 'only one of them still takes those without one' },
  ])('connect when $when', async ({ caller, callee }) => {
    const { port, strangers } = await serve(callee)
    expect(await ask(link(port, caller))).toBe('hello')
    expect(strangers).toEqual([])
  })

  test.each([
    { caller: undefined, callee: OLD, message: 'set SLUICE_CLUSTER_SECRET on the caller' },
    { caller: OTHER, callee: OLD, message: 'does not know the cluster secret' },
    { caller: OLD, callee: undefined, message: 'does not know the cluster secret' },
    { caller: `${OTHER},none`, callee: OLD, message: 'does not know the cluster secret' },
  ])(
    '$caller and $callee cannot connect: the caller gets an error, and no request is served',
    async (secrets) => {
      const told: RpcError[] = []
      const { port, calls } = await serve(secrets.callee)
      const caller = link(port, secrets.caller, { onUntrusted: (error) => void told.push(error) })
      const response = ask(caller)
      await expect(response).rejects.toMatchObject({ code: 'UNTRUSTED', outcome: 'no' })
      await expect(response).rejects.toThrow(secrets.message)
      await expect(ask(caller)).rejects.toMatchObject({ code: 'UNTRUSTED' })
      expect(told).toHaveLength(1)
      expect(calls).toEqual([])
    },
  )

  test('frames after a wrong proof are not read', async () => {
    const { port, calls, strangers } = await serve(OLD)
    const socket = await hello(port, { 'x-sluice-nonce': 'aa'.repeat(16) })
    const message = { kind: FrameKind.MESSAGE, method: 1, id: 0, payload: Buffer.from('hello') }
    socket.write(Buffer.concat([Buffer.alloc(PROOF_BYTES, 7), ...packFrames([message], 1)]))
    await new Promise((resolve) => socket.once('close', resolve))
    expect(strangers).toMatchObject([{ nodeId: 'manager-1' }])
    expect(calls).toEqual([])
  })

  test('a caller that sends no proof is disconnected', async () => {
    const { port, calls } = await serve(OLD, { limits: { connectTimeoutMs: 300 } })
    const socket = await hello(port, { 'x-sluice-nonce': 'aa'.repeat(16) })
    await new Promise((resolve) => socket.once('close', resolve))
    expect(calls).toEqual([])
  })

  test('an intercepted proof cannot be replayed on another connection', async () => {
    const overheard: Buffer[] = []
    const { port, calls, strangers } = await serve(OLD)
    const listener = net.createServer((near) => {
      const far = net.connect(port, '127.0.0.1')
      near.on('data', (chunk: Buffer) => overheard.push(chunk))
      near.pipe(far).pipe(near)
      for (const socket of [near, far]) socket.on('error', () => socket.destroy())
    })
    await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve))
    opened.push(() => new Promise((resolve) => listener.close(resolve)))
    const caller = link((listener.address() as net.AddressInfo).port, OLD)
    expect(await ask(caller)).toBe('hello')
    await caller.close()
    const said = Buffer.concat(overheard)
    expect(said.includes(OLD)).toBe(false)
    const again = net.connect(port, '127.0.0.1')
    again.on('error', () => undefined)
    again.resume()
    again.write(said)
    await new Promise((resolve) => again.once('close', resolve))
    expect(strangers).toHaveLength(1)
    expect(calls).toEqual(['hello'])
  })

  test('only a process that knows the secret can reject a caller permanently', async () => {
    const admit = () => ({ code: 'BROKER_FENCED', message: 'not today' })
    const rejections: unknown[] = []
    const onRejected = (rejection: unknown): void => void rejections.push(rejection)
    const liar = await serve(undefined, { admit })
    await expect(ask(link(liar.port, OLD, { onRefused: onRejected }))).rejects.toThrow('not today')
    expect(rejections).toEqual([])
    const member = await serve(OLD, { admit })
    link(member.port, OLD, { onRefused: onRejected })
    await eventually(() => expect(rejections[0]).toEqual({ code: 'BROKER_FENCED', message: 'not today' }))
  })
})

describe('the secrets of a setting', () => {
  test.each(['short', `${OLD},short`, '', ' , ', Array(9).fill(OLD).join(',')])(
    '%j is rejected without being repeated',
    (written) => {
      const parse = (): unknown => ClusterSecrets.parse(written)
      expect(parse).toThrow(/secret/)
      expect(parse).not.toThrow(/short|the-old/)
    },
  )

  test('cannot be read back, by a log for example', () => {
    const secrets = ClusterSecrets.parse(`${OLD},none`)
    expect(inspect(secrets, { depth: 9, showHidden: true }) + JSON.stringify(secrets)).not.toContain(OLD)
  })
})

/** Performs a raw handshake, and returns the socket once the server has accepted it. */
async function hello(port: number, headers: Readonly<Record<string, string>>): Promise<net.Socket> {
  const request = http.request({
    host: '127.0.0.1',
    port,
    path: '/rpc',
    headers: {
      Connection: 'Upgrade',
      Upgrade: 'sluice-rpc/2',
      'x-sluice-cluster': 'c1',
      'x-sluice-node': 'manager-1',
      'x-sluice-role': 'manager',
      ...headers,
    },
  })
  const socket = await new Promise<net.Socket>((resolve, reject) => {
    request.on('upgrade', (_, upgraded) => resolve(upgraded))
    request.on('error', reject)
    request.end()
  })
  opened.push(() => socket.destroy())
  socket.on('error', () => undefined)
  socket.resume()
  return socket
}
