import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { setImmediate } from 'node:timers/promises'
import { endedWithin, systemClock } from '@sluice/foundation'
import { EventStream, eventually } from '@sluice/foundation/testing'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { pino } from 'pino'
import { WebSocket, WebSocketServer } from 'ws'
import { readLoadBalancerConfig } from '../src/config.js'
import { type LoadBalancer, startLoadBalancer } from '../src/load-balancer.js'

/** Read managers whose streams the test writes itself. */
interface StreamingManager {
  readonly server: Server
  readonly streams: { readonly headers: NodeJS.Dict<string | string[]>; readonly response: ServerResponse }[]
  readonly connections: readonly WebSocket[]
}

let managers: StreamingManager[]
let balancer: LoadBalancer

async function startManager(): Promise<StreamingManager> {
  const streams: StreamingManager['streams'] = []
  const connections: WebSocket[] = []
  const server = createServer((request, response) => {
    if (!request.url!.startsWith('/consumer/stream')) {
      response.writeHead(request.url === '/rpc' ? 404 : 200, { 'content-type': 'application/json' })
      if (request.method === 'POST') request.pipe(response)
      else response.end('{}')
      return
    }
    if (request.url!.includes('consumer_id=9')) {
      response.writeHead(404, { 'content-type': 'application/json' }).end('{"code":"CONSUMER_NOT_FOUND"}')
      return
    }
    if (request.url!.includes('consumer_id=8')) {
      response.writeHead(503, { 'content-type': 'application/json' }).end('{"code":"NOT_READY"}')
      return
    }
    response.writeHead(200, { 'content-type': 'text/event-stream' })
    response.flushHeaders()
    streams.push({ headers: request.headers, response })
  })
  const webSockets = new WebSocketServer({ noServer: true })
  server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => undefined)
    if (request.url === '/rpc') socket.end('HTTP/1.1 404 Not Found\r\n\r\n')
    else if (request.url!.includes('consumer_id=9'))
      socket.end(
        'HTTP/1.1 404 Not Found\r\ncontent-type: application/json\r\n\r\n{"code":"CONSUMER_NOT_FOUND"}',
      )
    else webSockets.handleUpgrade(request, socket, head, (connection) => connections.push(connection))
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return { server, streams, connections }
}

beforeEach(async () => {
  managers = [await startManager(), await startManager()]
  const addresses = managers.map(({ server }) => `127.0.0.1:${(server.address() as AddressInfo).port}`)
  const config = readLoadBalancerConfig({
    LOAD_BALANCER_PORT: '0',
    LOAD_BALANCER_WRITE_MANAGERS: addresses[0],
    LOAD_BALANCER_READ_MANAGERS: addresses.join(','),
    LOAD_BALANCER_HEALTH_INTERVAL_MS: '30',
    LOAD_BALANCER_HEALTH_TIMEOUT_MS: '10000',
    LOAD_BALANCER_CONNECT_TIMEOUT_MS: '10000',
    LOAD_BALANCER_DRAIN_MS: '60000',
  })
  balancer = await startLoadBalancer(config, pino({ level: 'silent' }), systemClock)
  await eventually(async () => {
    const { status } = await fetch(`http://127.0.0.1:${balancer.port}/health/ready?publish=false`)
    expect(status).toBe(200)
  })
})

afterEach(async () => {
  await balancer.stop()
  for (const { server } of managers) {
    server.closeAllConnections()
    server.close()
  }
})

const streamsOf = (): StreamingManager['streams'] => managers.flatMap(({ streams }) => streams)
const open = (headers = {}, consumer = 1): Promise<EventStream> =>
  EventStream.open(`http://127.0.0.1:${balancer.port}/consumer/stream?consumer_id=${consumer}`, headers)

test('events are forwarded as they arrive, and each side notices when the other disconnects', async () => {
  const stream = await open({ 'last-event-id': '1.7' })
  expect(stream.headers).toMatchObject({ 'content-type': 'text/event-stream' })
  const [upstream] = streamsOf()
  expect(upstream!.headers).toMatchObject({ 'last-event-id': '1.7' })
  for (const text of ['a', 'b']) {
    upstream!.response.write(`data: ${text}\n\n`)
    expect(await stream.next()).toMatchObject({ data: text })
  }
  stream.close()
  await eventually(() => expect(upstream!.response.destroyed).toBe(true))

  const other = await open()
  streamsOf()
    .find(({ response }) => !response.destroyed)!
    .response.destroy()
  expect(await other.next()).toBeUndefined()
})

test('an unreachable manager is skipped, and a rejection is forwarded', async () => {
  managers[0]!.server.closeAllConnections()
  managers[0]!.server.close()
  for (let i = 0; i < 3; i++) expect((await open()).status).toBe(200)
  expect(managers[1]!.streams).toHaveLength(3)
  const rejected = await open({}, 9)
  expect({ status: rejected.status, type: rejected.headers['content-type'] }).toEqual({
    status: 404,
    type: 'application/json',
  })
})

test('an EventSource is asked to reconnect after a temporary failure, and other clients get the status', async () => {
  const accept = { accept: 'text/event-stream' }
  const eventSource = { ...accept, 'cache-control': 'no-cache' }
  const responseTo = async (headers: Record<string, string>, consumer: number): Promise<unknown> => {
    const url = `http://127.0.0.1:${balancer.port}/consumer/stream?consumer_id=${consumer}`
    const response = await fetch(url, { headers })
    return response.ok ? response.text() : response.status
  }
  const reconnect = ': temporarily unavailable (HTTP 503)\nretry: 1000\n'
  expect([await responseTo(eventSource, 8), await responseTo(accept, 8)]).toEqual([reconnect, 503])
  expect(await responseTo(eventSource, 9)).toBe(404)
  for (const { server } of managers) server.close().closeAllConnections()
  expect([await responseTo(eventSource, 1), await responseTo(accept, 1)]).toEqual([reconnect, 503])
})

test('a shutdown does not wait for streams', async () => {
  const stream = await open()
  // Half of the time for which the stop would wait.
  const stopped = balancer.stop().then(() => 'stopped')
  await endedWithin([stopped], 30_000)
  expect(await Promise.race([stopped, setImmediate('waits')])).toBe('stopped')
  expect(await stream.next()).toBeUndefined()
})

const openWebSocket = (consumer = 1): WebSocket =>
  new WebSocket(`ws://127.0.0.1:${balancer.port}/consumer/stream?consumer_id=${consumer}`)

test('a WebSocket is proxied to a manager in both directions', async () => {
  managers[0]!.server.closeAllConnections()
  managers[0]!.server.close()
  const client = openWebSocket()
  await once(client, 'open')
  const [upstream] = managers[1]!.connections
  const heard = once(upstream!, 'message')
  client.send('question')
  expect(String((await heard)[0])).toBe('question')
  const responded = once(client, 'message')
  upstream!.send('x'.repeat(1_000_000))
  expect(String((await responded)[0])).toHaveLength(1_000_000)
  const closed = once(upstream!, 'close')
  client.close(1001, 'bye')
  expect((await closed)[0]).toBe(1001)

  const broken = openWebSocket()
  await once(broken, 'open')
  const left = once(managers[1]!.connections[1]!, 'close')
  broken.terminate()
  expect((await left)[0]).toBe(1006)
})

test('the rejection of a WebSocket is forwarded, and a shutdown closes the open ones', async () => {
  const rejected = openWebSocket(9)
  rejected.on('error', () => undefined)
  const [, response] = (await once(rejected, 'unexpected-response')) as [unknown, IncomingMessage]
  expect(response).toMatchObject({ statusCode: 404, headers: { 'content-type': 'application/json' } })
  rejected.terminate()
  const client = openWebSocket()
  await once(client, 'open')
  const closed = once(client, 'close')
  await balancer.stop()
  expect((await closed)[0]).toBe(1006)
})

test('a page of another host gets no WebSocket', async () => {
  const address = `127.0.0.1:${balancer.port}`
  const statusFor = async (origin: string): Promise<number | undefined> => {
    const client = new WebSocket(`ws://${address}/consumer/stream?consumer_id=1`, { origin })
    client.on('error', () => undefined)
    const response = new Promise<number | undefined>((resolve) => {
      client.once('unexpected-response', (_, { statusCode }) => resolve(statusCode))
      client.once('upgrade', ({ statusCode }) => resolve(statusCode))
    })
    return response.finally(() => client.terminate())
  }
  expect(await statusFor('http://elsewhere.example')).toBe(403)
  expect(await statusFor('null')).toBe(403)
  expect(await statusFor(`http://${address}`)).toBe(101)
})

test('without a manager a WebSocket is rejected with the error of other streams', async () => {
  for (const { server } of managers) {
    server.closeAllConnections()
    server.close()
  }
  const client = openWebSocket()
  client.on('error', () => undefined)
  const [, response] = (await once(client, 'unexpected-response')) as [unknown, IncomingMessage]
  const chunks: Buffer[] = []
  for await (const chunk of response) chunks.push(chunk as Buffer)
  expect([response.statusCode, JSON.parse(Buffer.concat(chunks).toString())]).toMatchObject([
    503,
    { code: 'MANAGER_UNAVAILABLE' },
  ])
})

test('a request that offers an unsupported protocol is served as if it offered none', async () => {
  const socket = connect(balancer.port, '127.0.0.1')
  const responses: string[] = []
  socket.on('data', (data) => responses.push(data.toString()))
  const offer =
    'Host: localhost\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AA\r\n'
  socket.write(`POST /consumer/ack HTTP/1.1\r\n${offer}Content-Length: 7\r\n\r\n`)
  socket.write('{"a":1}')
  await eventually(() => expect(responses.join('')).toMatch(/^HTTP\/1.1 200 .*\{"a":1\}$/s))
  socket.write(`GET /nowhere HTTP/1.1\r\n${offer}\r\n`)
  await eventually(() => expect(responses.join('')).toContain('ROUTE_NOT_FOUND'))
  socket.destroy()
})
