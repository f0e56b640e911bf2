import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer as createHttpServer, type RequestListener } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { afterEach, beforeAll, beforeEach, expect, jest, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { generate } from 'selfsigned'
import { Sluice, type SluiceOptions } from '../src/index.js'

interface Identity {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

const NOT_SENT = { code: 'UNREACHABLE', outcome: 'no' }
const IN_DOUBT = { code: 'UNREACHABLE', outcome: 'unknown' }

let closers: Closers
let valid: Identity
let requestCount: number

beforeAll(async () => {
  valid = await issue()
})
beforeEach(() => {
  closers = new Closers()
})
afterEach(async () => {
  jest.restoreAllMocks()
  await closers.closeAll()
})

async function issue({ caBits = 2048, ip = '127.0.0.1' } = {}): Promise<Identity> {
  const ca = await generate([{ name: 'commonName', value: 'ca' }], {
    algorithm: 'sha256',
    keySize: caBits,
    extensions: [{ name: 'basicConstraints', cA: true }],
  })
  const { cert, private: key } = await generate([{ name: 'commonName', value: 'gateway' }], {
    algorithm: 'sha256',
    ca: { cert: ca.cert, key: ca.private },
    extensions: [{ name: 'subjectAltName', altNames: [{ type: 7, ip }] }],
  })
  return { ca: ca.cert, cert, key }
}

async function listen(server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  closers.add('server', () => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return (server.address() as AddressInfo).port
}

/** Starts an HTTPS server. After `handshakesMax` connections, it closes each new one when its TLS handshake begins. */
function startGateway(
  { cert, key }: Identity,
  respond: RequestListener,
  handshakesMax = Infinity,
): Promise<number> {
  requestCount = 0
  let connectionCount = 0
  const https = createHttpsServer({ cert, key }, (request, response) => {
    requestCount++
    respond(request, response)
  })
  return listen(
    createServer((socket) => {
      if (++connectionCount <= handshakesMax) https.emit('connection', socket)
      else socket.once('data', () => socket.destroy())
    }),
  )
}

async function startProxy(port: number): Promise<string> {
  const proxy = createHttpServer().on('connect', (_request, socket) => {
    socket.write('HTTP/1.1 200 OK\r\n\r\n')
    pipeline(socket, connect(port, '127.0.0.1'), socket, () => undefined)
  })
  return `http://127.0.0.1:${await listen(proxy)}`
}

function clientOf(port: number, ca: string, options: SluiceOptions = {}): Sluice {
  const folder = mkdtempSync(join(tmpdir(), 'sluice-ca-'))
  closers.add('folder', () => rmSync(folder, { recursive: true }))
  const caFile = join(folder, 'ca.pem')
  writeFileSync(caFile, ca)
  const sluice = new Sluice(`https://127.0.0.1:${port}`, { caFile, timeoutMs: 200, ...options })
  closers.add('client', () => sluice.close())
  return sluice
}

const hangUp: RequestListener = (request) => request.socket.destroy()

test.each<[string, () => Promise<Identity>]>([
  ['an unknown CA', async () => ({ ...(await issue()), ca: valid.ca })],
  ['a CA with a weak key', () => issue({ caBits: 1024 })],
  ['another name', () => issue({ ip: '127.0.0.2' })],
])('a certificate with %s fails a request permanently, as not sent', async (_, identityOf) => {
  const identity = await identityOf()
  const port = await startGateway(identity, hangUp)
  for (const proxy of [undefined, await startProxy(port)])
    await expect(clientOf(port, identity.ca, { proxy }).createTopic('t')).rejects.toMatchObject({
      ...NOT_SENT,
      retriable: false,
      message: expect.stringContaining('its TLS certificate is not trusted'),
    })
  expect(requestCount).toBe(0)
})

test.each<[string, () => Promise<number>]>([
  ['closes the connection during the handshake', () => startGateway(valid, hangUp, 0)],
  ['does not use TLS', () => listen(createHttpServer())],
])('a request to a server that %s is not sent, and can be retried', async (_, start) => {
  const port = await start()
  for (const proxy of [undefined, await startProxy(port)])
    await expect(clientOf(port, valid.ca, { proxy }).createTopic('t')).rejects.toMatchObject({
      ...NOT_SENT,
      retriable: true,
    })
})

test('a message is not sent if the handshakes of both the WebSocket connection and HTTP fail', async () => {
  const offer: RequestListener = (_request, response) =>
    response
      .writeHead(200, { 'sluice-connection': 'sluice.v1', connection: 'close' })
      .end('{"status":"success","producer_id":1}')
  const sluice = clientOf(await startGateway(valid, offer, 1), valid.ca, { producers: { t: 1 } })
  await sluice.request('GET', '/topics')
  await expect(sluice.publish('t', 'a')).rejects.toMatchObject(NOT_SENT)
  expect(requestCount).toBe(1)
})

test('a request that was sent stays in doubt when the handshakes of its retries fail', async () => {
  const now = performance.now.bind(performance)
  // The timeout expires during the first retry.
  const onRetry = (): void => void jest.spyOn(performance, 'now').mockImplementation(() => now() + 60_000)
  const sluice = clientOf(await startGateway(valid, hangUp, 1), valid.ca, { timeoutMs: 60_000, onRetry })
  await expect(sluice.createTopic('t')).rejects.toMatchObject({ ...IN_DOUBT, cause: NOT_SENT })
  expect(requestCount).toBe(1)
})

test('a request that was sent is in doubt, even if its connection fails with the code of a failed connect', async () => {
  let sending: Socket
  const onSend = (event: unknown): void => void (sending = (event as { readonly socket: Socket }).socket)
  subscribe('undici:client:sendHeaders', onSend)
  closers.add('subscription', () => void unsubscribe('undici:client:sendHeaders', onSend))
  const port = await startGateway(valid, () =>
    sending.destroy(Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' })),
  )
  await expect(clientOf(port, valid.ca).request('POST', '/topics', {})).rejects.toMatchObject({
    ...IN_DOUBT,
    cause: { code: 'EHOSTUNREACH' },
  })
})
