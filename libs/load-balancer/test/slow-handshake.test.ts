import { once } from 'node:events'
import https from 'node:https'
import net from 'node:net'
import { createSecureContext } from 'node:tls'
import { afterEach, expect, test } from '@jest/globals'
import { Closers } from '@sluice/foundation'
import { generate } from 'selfsigned'
import { readLoadBalancerConfig } from '../src/config.js'
import { Manager } from '../src/managers/manager.js'

/** The HTTP client's timers run up to a second late. */
const HANDSHAKE_DELAY_MS = 1500
const closers = new Closers()

afterEach(() => closers.closeAll())

test('a manager that is busy with other TLS handshakes is waited for beyond the time to connect', async () => {
  const { cert, private: key } = await generate([{ name: 'commonName', value: 'manager' }], {
    algorithm: 'sha256',
    extensions: [{ name: 'subjectAltName', altNames: [{ type: 7, ip: '127.0.0.1' }] }],
  })
  const secure = https.createServer({ cert, key }, (_request, response) => response.end('served'))
  const server = net.createServer((socket) => {
    socket.on('error', () => undefined)
    setTimeout(() => secure.emit('connection', socket), HANDSHAKE_DELAY_MS)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  closers.add('server', () => void server.close())
  const { port } = server.address() as net.AddressInfo
  const manager = new Manager(
    { origin: `http://127.0.0.1:${port}` } as Manager['address'],
    { connectionsMax: 1, connectTimeoutMs: 100, healthIntervalMs: 500, healthTimeoutMs: 1000 },
    () => undefined,
    {
      credentials: {
        secrets: readLoadBalancerConfig({}).credentials.secrets,
        tls: { isMutual: true, context: createSecureContext({ ca: cert }) },
      } as never,
    },
  )
  closers.add('manager', () => manager.close())
  const { body } = await manager.stream('/', [], new AbortController().signal)
  expect(await body.text()).toBe('served')
})
