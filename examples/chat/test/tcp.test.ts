import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { until } from '@sluice/e2e'
import { startTestBroker, type TestBroker } from 'sluice/testing'
import { WebSocket } from 'ws'
import { ChatError } from '../src/chat-error.js'
import type { ChatServer } from '../src/chat-server.js'
import { ChatTopic } from '../src/chat-topic.js'
import type { Push, Reply } from '../src/protocol.js'
import { Replica } from '../src/replica.js'
import { readServerSettings } from '../src/settings.js'
import { TcpProfile } from '../src/tcp/tcp-profile.js'
import { localTime, type TcpReply } from '../src/tcp/tcp-protocol.js'
import { TcpServer } from '../src/tcp/tcp-server.js'
import type { TcpContext } from '../src/tcp/tcp-session.js'
import { TcpClient } from './tcp-client.js'

// The page's scripts exist only in `dist`.
jest.unstable_mockModule('../src/page-files.js', () => ({
  openPage: () =>
    Promise.resolve((_: unknown, response: { end(text: string): void }) => response.end('page')),
}))
const { startChatServer } = await import('../src/chat-server.js')

const PASSWORD = 'Password1'
const ELSEWHERE = '127.0.0.2'
const LOG_IN_FIRST = { type: 'E', payload: expect.stringMatching(/^Log in first\./) }

let broker: TestBroker
let server: ChatServer
const servers: ChatServer[] = []
const clients: TcpClient[] = []

beforeAll(async () => {
  broker = await startTestBroker()
  server = await startServer()
})

afterEach(() => {
  jest.restoreAllMocks()
  for (const { socket } of clients.splice(0)) socket.destroy()
})

afterAll(async () => {
  for (const one of servers) await one.close()
  await broker.stop()
})

async function startServer(env: NodeJS.ProcessEnv = {}): Promise<ChatServer> {
  const started = await startChatServer(
    readServerSettings({ SLUICE_URL: broker.url, CHAT_PORT: '0', ...env }),
  )
  servers.push(started)
  return started
}

function open(port = server.port, address?: string): TcpClient {
  const client = new TcpClient(port, address)
  clients.push(client)
  return client
}

/** Sends one request on a connection of its own, as the real client does. */
async function request(type: string, payload: unknown, client = open()): Promise<TcpReply> {
  const reply = await client.send(type, payload).read()
  await client.close()
  return reply
}

/** Registers a new user, and logs in from `address`. */
async function user(address?: string): Promise<string> {
  const name = `user${randomUUID().slice(0, 8)}`
  for (const type of ['R', 'L'])
    expect(await request(type, [name, PASSWORD], open(server.port, address))).toMatchObject({ type: 'S' })
  return name
}

async function say(sender: string, recipient: string, message: string): Promise<void> {
  expect(await request('M', { sender, recipient, message })).toMatchObject({ type: 'S' })
}

type Shown = Readonly<Record<'sender' | 'receiver' | 'message' | 'timestamp', string>>

async function conversation(name: string, partner: string, client = open()): Promise<readonly Shown[]> {
  const { type, payload } = await request('GM', [name], client)
  expect(type).toBe('BM')
  return (payload as Record<string, Shown[]>)[partner] ?? []
}

async function texts(name: string, partner: string, client = open()): Promise<readonly string[]> {
  return (await conversation(name, partner, client)).map(({ message }) => message)
}

/** Returns the connection that the real client keeps open after it has logged in. */
async function listen(name: string): Promise<TcpClient> {
  const client = open()
  await client.send('GM', [name]).read()
  return client
}

test('a client that reconnects for every request registers, logs in, and keeps its settings', async () => {
  const ann = await user()
  expect(await request('R', [ann, PASSWORD])).toEqual({ type: 'E', payload: `The name ${ann} is taken.` })
  expect(await request('G', null)).toEqual({ type: 'U', payload: expect.arrayContaining([ann]) })
  expect(await request('GS', [ann])).toEqual({ type: 'V', payload: { log_off_time: null, view_count: 5 } })
  expect(await request('W', { username: ann, new_count: 9 })).toEqual({
    type: 'S',
    payload: 'View count updated',
  })
  expect(await request('O', { username: ann })).toMatchObject({ type: 'S' })
  expect(await request('GS', [ann])).toEqual(LOG_IN_FIRST)
  await request('L', [ann, PASSWORD])
  expect((await request('GS', [ann])).payload).toEqual({
    log_off_time: expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d$/),
    view_count: 9,
  })
})

test('TCP and WebSocket users chat with one another on the port of the page', async () => {
  const [ann, bob] = [await user(), await user()]
  expect(await (await fetch(`http://127.0.0.1:${server.port}/`)).text()).toBe('page')
  const socket = new WebSocket(`ws://127.0.0.1:${server.port}`)
  const received: (Reply | Push)[] = []
  socket.on('message', (data: Buffer) => received.push(JSON.parse(data.toString()) as Reply | Push))
  const arrival = (type: string): Promise<void> =>
    until(
      () => received.some((one) => one.type === type),
      20_000,
      () => `no ${type} has arrived`,
    )
  await once(socket, 'open')
  socket.send(JSON.stringify({ type: 'L', id: randomUUID(), payload: { username: bob, password: PASSWORD } }))
  await arrival('S')
  await say(ann, bob, 'ආයුබෝවන්')
  await arrival('M')
  expect(received[1]).toMatchObject({ payload: { sender: ann, message: 'ආයුබෝවන්' } })

  const listening = await listen(ann)
  for (const message of ['{}{}', 'second'])
    socket.send(JSON.stringify({ type: 'M', id: randomUUID(), payload: { recipient: ann, message } }))
  for (const message of ['{}{}', 'second'])
    expect(await listening.read()).toEqual({ type: 'M', payload: { sender: bob, recipient: ann, message } })
  await listen(ann)
  await arrival('W')
  socket.close()
})

test('a name is rejected from every address that has not logged in with its password', async () => {
  const [ann, bob] = [await user(), await user()]
  await say(ann, bob, 'secret')
  const [shown] = await conversation(ann, bob)
  await user(ELSEWHERE)
  const fromElsewhere = (type: string, payload: unknown): Promise<TcpReply> =>
    request(type, payload, open(server.port, ELSEWHERE))
  expect(await fromElsewhere('L', [ann, 'Wrong1234'])).toEqual({
    type: 'E',
    payload: 'Incorrect name or password.',
  })
  for (const type of ['GM', 'GS', 'U', 'O', 'W'])
    expect(await fromElsewhere(type, { username: ann, new_count: 1 })).toEqual(LOG_IN_FIRST)
  expect(await fromElsewhere('M', { sender: ann, recipient: bob, message: 'forged' })).toEqual(LOG_IN_FIRST)
  expect(await fromElsewhere('D', shown)).toEqual(LOG_IN_FIRST)
  expect(await texts(bob, ann)).toEqual(['secret'])
})

test('a login is valid on another server, until it expires', async () => {
  const [ann, bob] = [await user(), await user()]
  const { port } = await startServer({ CHAT_TCP_LOGIN_MINUTES: '1' })
  const listening = await listen(bob)
  const message = { sender: ann, recipient: bob, message: 'after the failover' }
  expect(await request('M', message, open(port))).toMatchObject({ type: 'S' })
  expect(await listening.read()).toEqual({ type: 'M', payload: message })
  jest.spyOn(Date, 'now').mockReturnValue(Date.now() + 61_000)
  expect(await request('GM', [ann], open(port))).toEqual(LOG_IN_FIRST)
})

test('with a login time of 0, only the connection that sent the password is logged in', async () => {
  const ann = await user()
  const { port } = await startServer({ CHAT_TCP_LOGIN_MINUTES: '0' })
  const client = open(port).send('L', [ann, PASSWORD]).send('GM', [ann])
  expect([await client.read(), await client.read()]).toMatchObject([{ type: 'S' }, { type: 'BM' }])
  expect(await request('GM', [ann], open(port))).toEqual(LOG_IN_FIRST)
})

test('logging off stops the pushes to the other connections from that address', async () => {
  const [ann, bob] = [await user(), await user()]
  const listening = await listen(bob)
  await request('O', { username: bob })
  await say(ann, bob, 'secret')
  expect(await listening.send('G', null).read()).toMatchObject({ type: 'U' })
})

test('a new account does not inherit the login of a deleted account with its name', async () => {
  const ann = await user()
  expect(await request('U', { username: ann })).toEqual({ type: 'S', payload: 'User deleted successfully' })
  expect(await request('R', [ann, PASSWORD])).toMatchObject({ type: 'S' })
  expect(await request('GM', [ann])).toEqual(LOG_IN_FIRST)
})

test('a recipient deletes one message by its text and time, and stays the user of the connection', async () => {
  const [ann, bob] = [await user(), await user()]
  for (const message of [' same ', ' same ', 'other']) await say(ann, bob, message)
  const shown = {
    sender: ann,
    receiver: bob,
    message: 'same',
    timestamp: localTime(Date.now()).replace('T', ' '),
  }
  // Only the recipient has just closed a connection.
  jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 5000)
  jest.spyOn(Replica.prototype, 'isWritable', 'get').mockReturnValue(true)
  await (await listen(bob)).close()
  const client = open().send('D', shown)
  expect(await client.read()).toEqual({ type: 'S', payload: 'Message deleted' })
  expect(await client.read()).toMatchObject({
    type: 'BM',
    payload: { [ann]: [{ message: ' same ' }, { message: 'other' }] },
  })
  expect(await request('D', { ...shown, timestamp: '2020-01-01 00:00:00' })).toEqual({
    type: 'E',
    payload: 'You have no such message.',
  })
  expect(await texts(ann, bob)).toEqual([' same ', 'other'])
})

test('a connection gets no mailbox and no pushes if either user may have sent its deletion', async () => {
  const [ann, bob] = [await user(), await user()]
  await say(ann, bob, 'hello')
  const [shown] = await conversation(ann, bob)
  const { port } = await startServer()
  const client = open(port).send('D', shown)
  expect(await client.read()).toMatchObject({ type: 'S' })
  await request('M', { sender: bob, recipient: ann, message: 'for ann' }, open(port))
  expect(await client.send('G', null).read()).toMatchObject({ type: 'U' })
})

test('a login from a seventeenth address ends the oldest login', () => {
  const profile = new TcpProfile()
  const addresses = Array.from({ length: 17 }, (_, index) => `127.0.0.${index + 1}`)
  for (const address of addresses) profile.apply({ type: 'L', id: address, account: 0, address }, 0)
  expect([...profile.logins.keys()]).toEqual(addresses.slice(1))
})

test('the newest messages that fit in one read are listed, however long they are', async () => {
  const [ann, bob] = [await user(), await user()]
  for (const letter of 'abcde') await say(ann, bob, letter.repeat(1000))
  expect(await texts(bob, ann)).toEqual(['c', 'd', 'e'].map((letter) => letter.repeat(1000)))
  await say(ann, bob, '}{'.repeat(500))
  expect(await texts(bob, ann)).toEqual(['}{'.repeat(500)])
  await say(ann, bob, '\u0001'.repeat(1000))
  expect(await texts(bob, ann)).toEqual(['\ufffd'.repeat(1000)])
})

test('a message that is too large for one read is shortened, marked as read, and can be deleted', async () => {
  const [ann, bob] = [await user(), await user()]
  const [full, shortened] = ['😀'.repeat(1000), `${'😀'.repeat(500)}… (shortened)`]
  await say(ann, bob, 'earlier')
  const listening = await listen(bob)
  for (const message of [shortened, full]) {
    await say(ann, bob, full)
    expect(await listening.read()).toMatchObject({ type: 'M', payload: { message: shortened } })
    const write = jest.spyOn(Replica.prototype, 'write').mockClear()
    const shown = await conversation(bob, ann)
    expect(shown).toMatchObject([{ message: 'earlier' }, { message: shortened }])
    expect(write).toHaveBeenCalledWith(expect.objectContaining({ type: 'W', sender: ann }))
    expect(await request('D', { ...shown[1], message })).toEqual({ type: 'S', payload: 'Message deleted' })
    expect(await texts(bob, ann)).toEqual(['earlier'])
  }
})

test('the longest text that is not shortened fits in one read with the longest names', async () => {
  const name = '𐐨\u200d'.repeat(20)
  for (const type of ['R', 'L']) await request(type, [name, PASSWORD])
  await say(name, name, '😀'.repeat(875))
  expect(await texts(name, name)).toEqual(['😀'.repeat(875)])
})

test('a server prints a line when it raises the replication factor', async () => {
  const sluice = new Sluice(broker.url)
  const { replicationFactor } = await sluice.describeTopic('chat')
  const [one] = await sluice.listBrokers()
  await sluice.close()
  jest.spyOn(Sluice.prototype, 'listBrokers').mockResolvedValue(Array.from({ length: 5 }, () => one!))
  for (const method of ['createTopic', 'alterTopic'] as const)
    jest.spyOn(Sluice.prototype, method).mockResolvedValue(undefined as never)
  const log = jest.spyOn(console, 'log').mockReturnValue()
  await (await ChatTopic.open([broker.url], 'chat')).close()
  expect(log.mock.calls).toEqual([[`Raised the topic's replication factor from ${replicationFactor} to 5.`]])
})

test('writes keep their order across connections, and an error follows the user to the newest one', async () => {
  const [ann, bob] = [await user(), await user()]
  let fail: (() => void) | undefined
  const write = jest
    .spyOn(Replica.prototype, 'write')
    .mockImplementationOnce(
      () => new Promise((_, reject) => (fail = () => reject(new ChatError('UNCONFIRMED', 'No majority.')))),
    )
  open().send('M', { sender: ann, recipient: bob, message: 'first' }).socket.end()
  await until(
    () => fail !== undefined,
    20_000,
    () => 'the write has not started',
  )
  const second = open().send('M', { sender: ann, recipient: bob, message: 'second' })
  await request('G', null)
  expect(write).toHaveBeenCalledTimes(1)
  fail!()
  expect([await second.read(), await second.read(), await second.read()]).toMatchObject([
    {
      type: 'E',
      payload: 'No majority. Your message "first" may still be stored, so check before you retry.',
    },
    { type: 'S' },
    { type: 'BM', payload: { [bob]: [{ message: 'second' }] } },
  ])
})

test('without a quorum, a user with a recent login can log in and read, and a write is rejected', async () => {
  const [ann, bob] = [await user(), await user()]
  await say(ann, bob, 'stored')
  jest.spyOn(Replica.prototype, 'isWritable', 'get').mockReturnValue(false)
  jest.spyOn(Replica.prototype, 'write').mockRejectedValue(new ChatError('NO_QUORUM', 'No majority.'))
  expect(await request('L', [ann, PASSWORD])).toMatchObject({ type: 'S' })
  expect(await request('L', [ann, PASSWORD], open(server.port, ELSEWHERE))).toMatchObject({ type: 'E' })
  expect(await request('M', { sender: ann, recipient: bob, message: 'lost' })).toEqual({
    type: 'E',
    payload: 'No majority. Your message "lost" was not sent.',
  })
  expect(await texts(bob, ann)).toEqual(['stored'])
})

test('an invalid request gets an error, and one that is too large also closes the connection', async () => {
  const client = open()
  client.socket.write(Buffer.concat([Buffer.from('{nonsense}{"a":"'), Buffer.of(0xff), Buffer.from('"}')]))
  client.send('X', null).send('L', ['ann']).send('R', ['ann', 'short']).send('G', 'x'.repeat(20_000))
  await once(client.socket, 'close')
  for (const payload of [
    'The request is not JSON.',
    'The request is not JSON.',
    'The request\'s "type" is missing or invalid.',
    'The request\'s "payload" is missing or invalid.',
    'A password must have at least 8 characters.',
    'A request must have at most 16384 bytes.',
  ])
    expect(await client.read()).toEqual({ type: 'E', payload })
})

test('idle connections are closed, and too many connections or requests get an error', async () => {
  const http = createServer().listen(0, '127.0.0.1')
  let isFull = false
  const limits = {
    isOverLimit: () => isFull,
    requestBytesMax: 100,
    requestsOpenMax: 1,
    unsentBytesMax: 100_000,
    idleMs: 500,
  }
  const tcp = new TcpServer(http, {} as TcpContext, limits)
  await once(http, 'listening')
  const { port } = http.address() as AddressInfo
  const [silent, unfinished, hasty] = [open(port), open(port), open(port)]
  unfinished.socket.write('{"type"')
  hasty.socket.write('{}{}')
  await Promise.all([silent, unfinished, hasty].map(({ socket }) => once(socket, 'close')))
  await hasty.read()
  expect(await hasty.read()).toEqual({ type: 'E', payload: 'Too many concurrent requests.' })
  isFull = true
  expect(await request('G', null, open(port))).toEqual({
    type: 'E',
    payload: 'This server has too many connections.',
  })
  await until(
    () => tcp.connectionCount === 0,
    20_000,
    () => 'a closed connection is still counted',
  )
  http.close()
})
