import { afterEach, expect, test } from '@jest/globals'
import { until } from '@sluice/e2e'
import { ChatClient, type Socket } from '../src/chat-client.js'
import type { ChatMessage, Push, Reply } from '../src/protocol.js'

interface Sent {
  readonly type: string
  readonly id: string
}

/** A connection whose server is the test. */
class FakeSocket implements Socket {
  readonly sent: Sent[] = []
  readonly #listeners = new Map<string, (event: { readonly data: unknown }) => void>()

  addEventListener(type: string, listener: (event: { readonly data: unknown }) => void): void {
    this.#listeners.set(type, listener)
  }

  send(text: string): void {
    this.sent.push(JSON.parse(text) as Sent)
  }

  close(): void {
    this.happens('close')
  }

  happens(type: string, data?: Reply | Push): void {
    this.#listeners.get(type)?.({ data: JSON.stringify(data) })
  }

  /** Waits for a request and responds to it. */
  async respond(type: string, reply: { readonly type: string; readonly payload: object }): Promise<string> {
    const find = (): Sent | undefined => this.sent.find((one) => one.type === type)
    await until(
      () => find() !== undefined,
      5000,
      () => `no ${type} was sent`,
    )
    const { id } = find()!
    this.happens('message', { ...reply, id } as Reply)
    return id
  }
}

const sockets: FakeSocket[] = []
let client: ChatClient

afterEach(() => {
  client.close()
  sockets.length = 0
})

async function connection(number: number): Promise<FakeSocket> {
  await until(
    () => sockets.length >= number,
    5000,
    () => `there is no connection ${number}`,
  )
  sockets[number - 1]!.happens('open')
  return sockets[number - 1]!
}

/** A client that is logged in on its first connection. */
async function loggedIn(onChange: () => void = () => undefined): Promise<FakeSocket> {
  const openSocket = (): Socket => {
    const socket = new FakeSocket()
    sockets.push(socket)
    return socket
  }
  client = new ChatClient({ addresses: ['http://one', 'http://two'], openSocket, onChange })
  const socket = await connection(1)
  const login = client.logIn('ann', 'password')
  await socket.respond('L', { type: 'S', payload: { username: 'Ann' } })
  await socket.respond('GM', { type: 'BM', payload: { messages: [], position: 1 } })
  await login
  return socket
}

function messageOf(number: number): ChatMessage {
  const parties = { sender: 'bob', recipient: 'Ann' }
  return { number, id: `id-${number}`, ...parties, message: `${number}`, time: 0, isRead: false }
}

test('messages that were missed during a failover come before those that are new', async () => {
  const seen: string[] = []
  const first = await loggedIn(() => seen.push(client.messages.map(({ number }) => number).join()))
  first.happens('message', { type: 'M', position: 2, payload: messageOf(2) })
  first.happens('close')
  const second = await connection(2)
  await second.respond('L', { type: 'S', payload: { username: 'Ann' } })
  second.happens('message', { type: 'M', position: 4, payload: messageOf(4) })
  const messages = [2, 3, 4].map(messageOf)
  await second.respond('GM', { type: 'BM', payload: { messages, position: 4 } })
  expect([...new Set(seen)]).toEqual(['', '2', '2,3,4'])
})

test('a write whose answer was lost is sent again under its id, and a refusal for want of servers does not end it', async () => {
  const first = await loggedIn()
  const sending = client.send('bob', 'hello')
  first.happens('close')
  const second = await connection(2)
  await second.respond('L', { type: 'S', payload: { username: 'Ann' } })
  const failure = { code: 'NO_QUORUM', message: 'Most servers are down.', retriable: true, outcome: 'no' }
  const id = await second.respond('M', { type: 'E', payload: failure })
  const idsSent = (): readonly string[] =>
    [...first.sent, ...second.sent].flatMap((one) => (one.type === 'M' ? [one.id] : []))
  await until(
    () => idsSent().length === 3,
    5000,
    () => 'it is not sent again',
  )
  expect(idsSent()).toEqual([id, id, id])
  await second.respond('M', { type: 'S', payload: { position: 5 } })
  await expect(sending).resolves.toBeUndefined()
})
