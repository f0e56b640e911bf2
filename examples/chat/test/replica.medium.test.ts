import { expect, jest, test } from '@jest/globals'
import { type ChatEvent, chatEventSchema } from '../src/chat-event.js'
import type { ChatTopic } from '../src/chat-topic.js'
import type { Reply } from '../src/protocol.js'
import { Replica } from '../src/replica.js'
import { Session } from '../src/session.js'

const SAME_ID = 'the-same-request-id'

/** A topic in memory. It delivers events asynchronously, so concurrent writes are all published. */
class MemoryTopic {
  isWritable = true
  readonly #followers: ((message: object) => void)[] = []
  #offset = 0

  readAll(apply: (message: object) => void): Promise<void> {
    this.#followers.push(apply)
    return Promise.resolve()
  }

  waitUntilWritable(): Promise<boolean> {
    return Promise.resolve(this.isWritable)
  }

  publish(event: ChatEvent): Promise<void> {
    const value = chatEventSchema.parse(JSON.parse(JSON.stringify(event)))
    const message = { value, offset: this.#offset++, timestamp: 1000 }
    for (const apply of this.#followers) setImmediate(apply, message)
    return Promise.resolve()
  }

  openReplica(): Promise<Replica> {
    return Replica.open(this as unknown as ChatTopic, () => undefined)
  }
}

function connect(replica: Replica): Session {
  return new Session(replica, { add: () => undefined, remove: () => undefined }, () => undefined)
}

/** Sends a registration on a new connection, always with the same request id. */
function register(replica: Replica, username: string, password: string): Promise<Reply> {
  const request = { type: 'R', id: SAME_ID, payload: { username, password } }
  return connect(replica).receive(Buffer.from(JSON.stringify(request)))
}

/** Opens two servers of a chat in which ann has account 0, and bob has account 1. */
async function twoServers(): Promise<readonly [Replica, Replica]> {
  const topic = new MemoryTopic()
  const servers = [await topic.openReplica(), await topic.openReplica()] as const
  for (const username of ['ann', 'bob'])
    await servers[1].write({ type: 'R', id: username, username, passwordHash: 'hash' })
  return servers
}

function send(replica: Replica, account: number, message: string): Promise<number> {
  return replica.write({ type: 'M', id: SAME_ID, account, recipient: 'bob', message })
}

function textsOfBob({ state }: Replica): readonly string[] {
  return state.messagesOf(1).map(({ message }) => message)
}

test('two users who use the same request id both get their message delivered', async () => {
  const [first, second] = await twoServers()
  await send(first, 0, 'hello')
  await send(second, 1, 'hello')
  expect(second.state.messagesOf(1).map(({ sender }) => sender)).toEqual(['ann', 'bob'])
})

test('a retry takes effect once, also while the first attempt is in flight on another server', async () => {
  const [first, second] = await twoServers()
  const positions = await Promise.all([send(first, 0, 'hello'), send(second, 0, 'hello')])
  expect([...positions, await send(second, 0, 'hello')]).toEqual([2, 2, 2])
  await second.reach(3)
  expect(textsOfBob(second)).toEqual(['hello'])
})

test('a different request with an id that its user has used before takes effect', async () => {
  const [replica] = await twoServers()
  const number = await send(replica, 0, 'one')
  await send(replica, 0, 'two')
  await replica.write({ type: 'D', id: SAME_ID, account: 0, number })
  expect(textsOfBob(replica)).toEqual(['two'])
})

test('registrations of different names with the same request id both create an account', async () => {
  const [first, second] = await twoServers()
  await register(first, 'carl', 'the-same-password')
  await register(second, 'dora', 'the-same-password')
  expect(second.state.usernames('')).toEqual(['ann', 'bob', 'carl', 'dora'])
})

test('a registration with the same name and request id succeeds only as a retry, with the same password', async () => {
  const [first, second] = await twoServers()
  const success = { type: 'S', payload: { position: 2 } }
  expect(await register(first, 'carl', 'first-password')).toMatchObject(success)
  expect(await register(second, 'carl', 'other-password')).toMatchObject({ payload: { code: 'NAME_TAKEN' } })
  expect(await register(second, 'carl', 'first-password')).toMatchObject(success)
})

test('a retried registration fails once its account is deleted, also if the name is in use again', async () => {
  const [first, second] = await twoServers()
  await register(first, 'carl', 'first-password')
  await second.write({ type: 'U', id: SAME_ID, account: 2 })
  const failure = { type: 'E', payload: { code: 'ACCOUNT_DELETED', retriable: false } }
  expect(await register(second, 'carl', 'first-password')).toMatchObject(failure)
  expect(second.state.accountOf('carl')).toBeUndefined()
  expect(await register(second, 'carl', 'other-password')).toMatchObject({ type: 'S' })
  expect(await register(first, 'carl', 'first-password')).toMatchObject(failure)
})

test('GM lists read messages too, unless `unread` is true', async () => {
  const [replica] = await twoServers()
  const upTo = await send(replica, 0, 'read')
  await replica.write({ type: 'W', id: SAME_ID, account: 1, sender: 'ann', upTo })
  const session = connect(replica)
  session.logInAs(replica.state.accountOf('bob')!)
  const list = (payload: object): Promise<Reply> => session.handle({ type: 'GM', id: SAME_ID, payload })
  expect(await list({})).toMatchObject({ payload: { messages: [{ message: 'read' }] } })
  expect(await list({ unread: true })).toMatchObject({ payload: { messages: [] } })
})

test('a lagging server serves its current state when there is no quorum', async () => {
  const topic = new MemoryTopic()
  const replica = await topic.openReplica()
  topic.isWritable = false
  await replica.reach(7)
  topic.isWritable = true
  await expect(replica.reach(7)).rejects.toMatchObject({ code: 'BEHIND' })
})

test('a login that waits for a lagging server continues as soon as the quorum is lost', async () => {
  const topic = new MemoryTopic()
  const replica = await topic.openReplica()
  jest.useFakeTimers()
  try {
    const onReached = jest.fn()
    void replica.reach(7).then(onReached)
    await jest.advanceTimersByTimeAsync(1000)
    expect(onReached).not.toHaveBeenCalled()
    topic.isWritable = false
    await jest.advanceTimersByTimeAsync(200)
    expect(onReached).toHaveBeenCalled()
  } finally {
    jest.useRealTimers()
  }
})
