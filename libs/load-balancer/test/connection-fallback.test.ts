import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { afterEach, expect, test } from '@jest/globals'
import { Sluice, type SluiceOptions } from '@sluice/client'
import { Closers, delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { generate } from 'selfsigned'
import { Offset, RelayWorld } from './relay-world.js'
import { TunnelProxy } from './tunnel-proxy.js'

const CONNECTIONS = 'sluice_client_connections'

let closers = new Closers()
afterEach(async () => {
  await closers.closeAll()
  closers = new Closers()
})

async function startWorld(env?: Record<string, string>, ca?: string): Promise<RelayWorld> {
  const world = await RelayWorld.start(env, ca)
  closers.add('world', () => world.stop())
  return world
}

/** Returns a client that has opened its connection. */
async function connectedClient(urls: string | string[], options: SluiceOptions = {}): Promise<Sluice> {
  const sluice = new Sluice(urls, options)
  closers.add('client', () => sluice.close())
  await eventually(async () => expect(await offsetOf(sluice)).toBe(Offset.CONNECTION), 60_000)
  return sluice
}

async function offsetOf(sluice: Sluice, value = 'value'): Promise<number> {
  return (await sluice.publish('t', value)).offset
}

test('a client opens one connection for all its topics, and close() closes it', async () => {
  const world = await startWorld()
  const sluice = await connectedClient(world.url)
  expect(await sluice.publish('other', 'value')).toMatchObject({ offset: Offset.CONNECTION })
  await world.untilGauge(CONNECTIONS, 1)
  await sluice.close()
  await world.untilGauge(CONNECTIONS, 0)
})

test("a client with transport: 'http' opens no connection", async () => {
  const world = await startWorld()
  const sluice = new Sluice(world.url, { transport: 'http' })
  closers.add('client', () => sluice.close())
  await offsetOf(sluice)
  await connectedClient(world.url)
  expect(await offsetOf(sluice)).toBe(Offset.HTTP)
  await world.untilGauge(CONNECTIONS, 1)
})

test('a request above the size limit of the connection uses HTTP, and the connection stays open', async () => {
  const sluice = await connectedClient((await startWorld()).url)
  expect(await offsetOf(sluice, 'x'.repeat(8 * 1024 * 1024))).toBe(Offset.HTTP)
  expect(await offsetOf(sluice)).toBe(Offset.CONNECTION)
})

test('a request for a manager without a relay connection is resent over HTTP, without an error', async () => {
  const world = await startWorld()
  const retries: unknown[] = []
  const sluice = await connectedClient(world.url, { onRetry: (error) => void retries.push(error) })
  await world.closeRelay()
  expect(await offsetOf(sluice)).toBe(Offset.HTTP)
  expect(retries).toEqual([])
})

test('a client leaves a stopping load balancer for the next one, and still receives its responses', async () => {
  const [first, second] = [await startWorld(), await startWorld()]
  const sluice = await connectedClient([first.url, second.url])
  first.requests.length = 0
  const inFlight = sluice.publish('slow', 'hold')
  const [held] = await first.received(1)
  const stopped = first.stopBalancer()
  await offsetOf(sluice)
  expect([first.requests.length, second.requests.length]).toEqual([1, 1])
  held!.release()
  expect(await inFlight).toMatchObject({ offset: Offset.CONNECTION })
  await stopped
  await second.untilGauge(CONNECTIONS, 1)
})

/** Starts a load balancer with a new self-signed certificate. */
async function startSecureWorld(): Promise<{ readonly world: RelayWorld; readonly caFile: string }> {
  const { cert, private: key } = await generate([{ name: 'commonName', value: 'load balancer' }], {
    keyType: 'ec',
    algorithm: 'sha256',
    extensions: [{ name: 'subjectAltName', altNames: [{ type: 7, ip: '127.0.0.1' }] }],
  })
  const folder = await mkdtemp(path.join(tmpdir(), 'sluice-connection-'))
  closers.add('folder', () => rm(folder, { recursive: true }))
  const [caFile, keyFile] = [path.join(folder, 'cert.pem'), path.join(folder, 'key.pem')]
  await writeFile(caFile, cert)
  await writeFile(keyFile, key, { mode: 0o600 })
  const world = await startWorld(
    { LOAD_BALANCER_TLS_CERT_FILE: caFile, LOAD_BALANCER_TLS_KEY_FILE: keyFile },
    cert,
  )
  return { world, caFile }
}

async function startProxy({ url }: RelayWorld): Promise<TunnelProxy> {
  const proxy = await TunnelProxy.start(Number(new URL(url).port))
  closers.add('proxy', () => proxy.stop())
  return proxy
}

test('the connection uses TLS with the certificates of caFile', async () => {
  const { world, caFile } = await startSecureWorld()
  const sluice = await connectedClient(world.url, { caFile })
  expect(await offsetOf(sluice)).toBe(Offset.CONNECTION)
  await world.untilGauge(CONNECTIONS, 1)
})

test('an untrusted certificate is not retried, but the client fails over to another address', async () => {
  const [untrusted, { world, caFile }] = [(await startSecureWorld()).world, await startSecureWorld()]
  const retries: unknown[] = []
  for (const proxy of [undefined, (await startProxy(untrusted)).urlWith()]) {
    const sluice = new Sluice(untrusted.url, { caFile, proxy, onRetry: (error) => retries.push(error) })
    await expect(offsetOf(sluice)).rejects.toMatchObject({
      code: 'UNREACHABLE',
      retriable: false,
      outcome: 'no',
      message: expect.stringContaining('certificate is not trusted'),
    })
  }
  expect(retries).toEqual([])
  await connectedClient([untrusted.url, world.url], { caFile })
})

test.each(['http', 'https'])(
  'HTTP requests and the connection to an %s address use the proxy',
  async (scheme) => {
    const { world, caFile } = scheme === 'https' ? await startSecureWorld() : { world: await startWorld() }
    const proxy = await startProxy(world)
    // Only the proxy leads from this address to the load balancer.
    await connectedClient(`${scheme}://127.0.0.1:1`, { caFile, proxy: proxy.urlWith() })
    expect(new Set(proxy.targets)).toEqual(new Set(['127.0.0.1:1']))
  },
)

test('a proxy that rejects the password or is down has not forwarded the request', async () => {
  const world = await startWorld()
  const proxy = await startProxy(world)
  const url = proxy.urlWith('hunter2')
  const failure = { code: 'UNREACHABLE', outcome: 'no' }
  await expect(offsetOf(new Sluice(world.url, { proxy: url }))).rejects.toMatchObject({
    ...failure,
    retriable: false,
    message: expect.stringMatching(/the proxy http:\/\/127.0.0.1:\d+ responded to CONNECT with HTTP 407$/),
  })
  proxy.stop()
  const sluice = new Sluice(world.url, { proxy: url, timeoutMs: 1 })
  await expect(offsetOf(sluice)).rejects.toMatchObject({ ...failure, retriable: true })
  expect(() => new Sluice(world.url, { proxy: 'me:hunter2@127.0.0.1' })).toThrow(
    new TypeError('The option "proxy" must be a URL such as http://127.0.0.1:3128.'),
  )
})

test('a process stays alive while a request is in flight, and exits without close() once it is idle', async () => {
  const world = await startWorld()
  const script = `
    import { Sluice } from '@sluice/client'
    const sluice = new Sluice('${world.url}')
    while ((await sluice.publish('t', 'value')).offset !== ${Offset.CONNECTION});
    console.log((await sluice.publish('t', 'hold')).offset)`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
    cwd: new URL('.', import.meta.url),
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  closers.add('child', () => void child.kill())
  const ended = Promise.all([text(child.stdout), once(child, 'exit')])
  await eventually(() => expect(Buffer.from(world.requests.at(-1)!.body).includes('hold')).toBe(true), 60_000)
  // Gives a process that nothing keeps alive the time to exit.
  await delay(200)
  world.requests.at(-1)!.release()
  expect(await ended).toEqual([`${Offset.CONNECTION}\n`, [0, null]])
})
