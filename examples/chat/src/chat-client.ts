import { ChatError } from './chat-error.js'
import type { ChatMessage, Push, Reply, Request } from './protocol.js'

/** The subset of the WebSocket API that the client uses. Browsers provide it, and so does the `ws` package in Node. */
export interface Socket {
  send(text: string): void
  close(): void
  addEventListener(type: 'open' | 'close' | 'error', listener: () => void): void
  addEventListener(type: 'message', listener: (event: { readonly data: unknown }) => void): void
}

export interface ChatClientParts {
  /** The addresses of all servers. The client starts with the first, and fails over to the others in order. */
  readonly addresses: readonly string[]
  readonly openSocket: (address: string) => Socket
  /** Called whenever the client's visible state changes. */
  readonly onChange: () => void
}

/** A message that no server has confirmed yet. */
export interface OutgoingMessage {
  /** The request id. The stored message has the same id. */
  readonly id: string
  readonly recipient: string
  readonly message: string
}

/** A request without its id. */
type Wish<Type extends Request['type'] = Request['type']> = WithoutId<Request & { type: Type }>
type WithoutId<One> = One extends unknown ? Omit<One, 'id'> : never

interface OpenRequest {
  readonly id: string
  readonly wish: Wish
  /** When the request was created, in monotonic milliseconds. */
  readonly madeAt: number
  /** True if the request has been sent on the current connection. */
  isSent: boolean
  /**
   * True if an earlier attempt has an unknown outcome. A write in doubt is retried until it gets a definite response.
   */
  isInDoubt: boolean
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: ChatError) => void
}

const HEARTBEAT_MS = 2000
/** A server that misses this many heartbeats is considered hung. */
const HEARTBEATS_MISSED_MAX = 3
/** How long a request waits for a reachable server before it fails. */
const UNREACHABLE_MS = 4000
const RECONNECT_MS_MAX = 1000
/** The delay before a write with an unknown outcome is retried. */
const DOUBT_MS = 500
const WAITING_MAX = 100

/**
 * Keeps a connection to one of several servers. When the connection breaks, the client fails over to the next server,
 * logs in again and retries pending requests. Writes are sent one at a time, and servers deduplicate them by id.
 */
export class ChatClient {
  readonly #parts: ChatClientParts
  /** The queue of pending writes. Only the first one is in flight. */
  readonly #writes: OpenRequest[] = []
  readonly #others = new Map<string, OpenRequest>()
  /** Senders whose messages are being marked as read. */
  readonly #marking = new Set<string>()
  readonly #heartbeat: ReturnType<typeof setInterval>
  #messages = new Map<number, ChatMessage>()
  #socket: Socket | undefined
  /** True once the connection is open and the user, if any, is logged in on it. */
  #isReady = false
  /** True once the message list has been loaded from the current server. */
  #isCurrent = false
  #isWritable = true
  #isClosed = false
  #heartbeatsMissed = 0
  #serverIndex = 0
  #failureCount = 0
  /** The offset of the newest event seen. After a failover, the new server catches up to it before it responds. */
  #position: number | undefined
  #credentials: { readonly username: string; readonly password: string } | undefined

  constructor(parts: ChatClientParts) {
    this.#parts = parts
    this.#heartbeat = setInterval(() => this.#beat(), HEARTBEAT_MS)
    this.#connect()
  }

  /** All sent and received messages, oldest first. */
  get messages(): readonly ChatMessage[] {
    return [...this.#messages.values()]
  }

  get outgoing(): readonly OutgoingMessage[] {
    const arrived = new Set(Array.from(this.#messages.values(), ({ id }) => id))
    return this.#writes.flatMap(({ id, wish }) =>
      wish.type === 'M' && !arrived.has(id) ? [{ id, ...wish.payload }] : [],
    )
  }

  /** The name of the logged-in user, or `undefined` if no user is logged in. */
  get username(): string | undefined {
    return this.#credentials?.username
  }

  /** The address of the connected server, or `undefined` while the client is reconnecting. */
  get server(): string | undefined {
    return this.#isReady ? this.#address : undefined
  }

  /** False while most servers are down. */
  get isWritable(): boolean {
    return this.#isWritable
  }

  /** @throws ChatError NAME_TAKEN, … */
  async register(username: string, password: string): Promise<void> {
    await this.#write({ type: 'R', payload: { username, password } })
  }

  /** @throws ChatError LOGIN_FAILED */
  async logIn(username: string, password: string): Promise<void> {
    const position = this.#position
    const reply = await this.#ask({
      type: 'L',
      payload: { username, password, ...(position !== undefined && { position }) },
    })
    // Use the name as it was registered, which may differ in case.
    const registered = reply.type === 'S' ? reply.payload.username : undefined
    this.#credentials = { username: registered ?? username, password }
    this.#isCurrent = false
    await this.#ask({ type: 'GM' })
  }

  async logOff(): Promise<void> {
    this.#abandonWrites()
    this.#forgetUser()
    // A failure does not matter, because the next connection starts logged out.
    await this.#ask({ type: 'O' }).catch(() => undefined)
  }

  /**
   * Sends a message, and resolves once a majority of the servers has stored it.
   * @throws ChatError when the message is rejected, or the user logs out before it is confirmed
   */
  async send(recipient: string, message: string): Promise<void> {
    await this.#write({ type: 'M', payload: { recipient, message } })
  }

  async deleteMessage(number: number): Promise<void> {
    await this.#write({ type: 'D', payload: { number } })
  }

  async deleteAccount(): Promise<void> {
    await this.#write({ type: 'U' })
    this.#forgetUser()
  }

  /**
   * Marks a sender's messages as read. Call it again after each change, because a server may have rejected the request.
   */
  markRead(sender: string): void {
    const isUnread = (one: ChatMessage): boolean =>
      one.sender === sender && one.recipient === this.username && !one.isRead
    const newest = this.messages.findLast(isUnread)
    if (newest === undefined || this.#marking.has(sender)) return
    this.#marking.add(sender)
    void this.#ask({ type: 'W', payload: { sender, upTo: newest.number } })
      .catch(() => undefined)
      .finally(() => this.#marking.delete(sender))
  }

  /** Returns the user names that contain `search`. */
  async users(search: string): Promise<readonly string[]> {
    const reply = await this.#ask({ type: 'G', payload: { search } })
    return reply.type === 'G' ? reply.payload.users : []
  }

  close(): void {
    this.#isClosed = true
    this.#abandonWrites()
    clearInterval(this.#heartbeat)
    this.#socket?.close()
    this.#socket = undefined
  }

  get #address(): string {
    return this.#parts.addresses[this.#serverIndex]!
  }

  #ask(wish: Wish): Promise<Reply> {
    return this.#open(wish, (request) => this.#others.set(request.id, request))
  }

  #write(wish: Wish<'R' | 'M' | 'D' | 'U'>): Promise<Reply> {
    if (this.#writes.length >= WAITING_MAX)
      return Promise.reject(
        new ChatError('UNAVAILABLE', `${WAITING_MAX} messages are already waiting to be sent.`),
      )
    if (!this.#isWritable && this.#writes.length > 0) return Promise.reject(noQuorum())
    return this.#open(wish, (request) => this.#writes.push(request))
  }

  #open(wish: Wish, add: (request: OpenRequest) => void): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const id = newId()
      add({ id, wish, madeAt: performance.now(), isSent: false, isInDoubt: false, resolve, reject })
      this.#sendOpen()
    })
  }

  /** Sends the pending requests that have not been sent on this connection yet. */
  #sendOpen(): void {
    if (!this.#isReady) return
    for (const request of [...this.#writes.slice(0, 1), ...this.#others.values()])
      if (!request.isSent) {
        request.isSent = true
        this.#socket?.send(JSON.stringify({ ...request.wish, id: request.id }))
      }
  }

  #fail(request: OpenRequest, error: ChatError): void {
    this.#remove(request)
    request.reject(error)
  }

  #remove(request: OpenRequest): void {
    this.#others.delete(request.id)
    const index = this.#writes.indexOf(request)
    if (index >= 0) this.#writes.splice(index, 1)
  }

  #connect(): void {
    if (this.#isClosed) return
    const socket = this.#parts.openSocket(this.#address.replace(/^http/, 'ws'))
    this.#socket = socket
    this.#heartbeatsMissed = 0
    socket.addEventListener('open', () => this.#greet(socket))
    socket.addEventListener('message', ({ data }) => this.#receive(socket, String(data)))
    socket.addEventListener('close', () => this.#leave(socket))
    socket.addEventListener('error', () => this.#leave(socket))
  }

  /** Logs the user in on a new connection, before any other request is sent. */
  #greet(socket: Socket): void {
    if (socket !== this.#socket) return
    if (this.#credentials === undefined) {
      this.#serve()
      return
    }
    const payload = { ...this.#credentials, position: this.#position }
    socket.send(JSON.stringify({ type: 'L', id: LOGIN_AGAIN, payload }))
  }

  #serve(): void {
    this.#isReady = true
    this.#failureCount = 0
    this.#sendOpen()
    this.#parts.onChange()
  }

  /** Drops the connection and fails over to the next server. */
  #leave(socket: Socket): void {
    if (socket !== this.#socket) return
    this.#socket = undefined
    this.#isReady = false
    this.#isCurrent = false
    socket.close()
    for (const request of [...this.#writes, ...this.#others.values()]) {
      request.isInDoubt ||= request.isSent
      request.isSent = false
    }
    this.#serverIndex = (this.#serverIndex + 1) % this.#parts.addresses.length
    const pauseMs = Math.min(50 * 2 ** this.#failureCount, RECONNECT_MS_MAX)
    this.#failureCount++
    setTimeout(() => this.#connect(), pauseMs)
    this.#parts.onChange()
  }

  #beat(): void {
    for (const request of [...this.#writes, ...this.#others.values()]) {
      const isLate = performance.now() - request.madeAt > UNREACHABLE_MS
      // A write that has been sent is retried until a server reports its outcome.
      const isKept = request.isInDoubt && this.#writes.includes(request)
      if (isLate && !this.#isReady && !isKept)
        this.#fail(request, new ChatError('UNREACHABLE', 'No server can be reached.'))
    }
    const socket = this.#socket
    if (socket === undefined) return
    // A hung server does not close its connections, so only missed heartbeats reveal it.
    if (++this.#heartbeatsMissed > HEARTBEATS_MISSED_MAX) this.#leave(socket)
    else if (this.#isReady) socket.send(JSON.stringify({ type: 'GS', id: newId() }))
  }

  #receive(socket: Socket, text: string): void {
    if (socket !== this.#socket) return
    this.#heartbeatsMissed = 0
    const received = JSON.parse(text) as Reply | Push
    if ('id' in received) this.#settle(socket, received)
    else this.#follow(received)
  }

  #settle(socket: Socket, reply: Reply): void {
    if (reply.id === LOGIN_AGAIN) {
      this.#loggedInAgain(socket, reply)
      return
    }
    if (reply.type === 'BM') {
      this.#messages = new Map(reply.payload.messages.map((one) => [one.number, one]))
      this.#isCurrent = true
    }
    if (reply.type === 'BM' || reply.type === 'S') this.#reached(reply.payload.position)
    if (reply.type === 'V') this.#hearOfQuorum(reply.payload.isWritable)
    const request = this.#writes.find(({ id }) => id === reply.id) ?? this.#others.get(reply.id)
    if (request !== undefined) this.#end(socket, request, reply)
    this.#sendOpen()
    this.#parts.onChange()
  }

  /**
   * Without a quorum, the write in flight may stay undecided for a while. The queued writes are rejected immediately.
   */
  #hearOfQuorum(isWritable: boolean): void {
    this.#isWritable = isWritable
    if (!isWritable) for (const waiting of this.#writes.splice(1)) waiting.reject(noQuorum())
  }

  #end(socket: Socket, request: OpenRequest, reply: Reply): void {
    if (reply.type !== 'E') {
      this.#remove(request)
      request.resolve(reply)
      return
    }
    const { code, message, retriable, outcome } = reply.payload
    if (code === 'BEHIND') {
      this.#leave(socket)
      return
    }
    const isInDoubt = retriable && (request.isInDoubt || outcome === 'unknown')
    if (!isInDoubt || !this.#writes.includes(request)) {
      this.#fail(request, new ChatError(code, message))
      return
    }
    request.isInDoubt = true
    // Reject the queued writes now, so that they cannot overtake this one and the user learns that they were not sent.
    const earlier = 'An earlier message is not confirmed yet, so this one was not sent.'
    for (const other of this.#writes.splice(1)) other.reject(new ChatError('UNAVAILABLE', earlier))
    setTimeout(() => {
      request.isSent = false
      this.#sendOpen()
    }, DOUBT_MS)
  }

  #loggedInAgain(socket: Socket, reply: Reply): void {
    if (reply.type === 'E' && reply.payload.retriable) {
      this.#leave(socket)
      return
    }
    // The login fails permanently if the account was deleted in the meantime.
    if (reply.type === 'E') this.#forgetUser()
    else void this.#ask({ type: 'GM' }).catch(() => undefined)
    this.#serve()
  }

  #follow(push: Push): void {
    const { type, payload } = push
    // Ignore pushes until the message list arrives. It includes them, after the messages missed while disconnected.
    if (!this.#isCurrent && type !== 'U') return
    this.#reached(push.position)
    switch (type) {
      case 'M':
        this.#messages.set(payload.number, payload)
        break
      case 'D':
        this.#messages.delete(payload.number)
        break
      case 'W':
        for (const one of this.#messages.values())
          if (
            one.sender === payload.sender &&
            one.recipient === payload.recipient &&
            one.number <= payload.upTo
          )
            this.#messages.set(one.number, { ...one, isRead: true })
        break
      case 'U':
        if (payload.username === this.username) this.#forgetUser()
        for (const { number, sender, recipient } of this.#messages.values())
          if (sender === payload.username || recipient === payload.username) this.#messages.delete(number)
    }
    this.#parts.onChange()
  }

  #reached(position: number | undefined): void {
    if (position !== undefined) this.#position = Math.max(position, this.#position ?? 0)
  }

  /** Rejects all pending writes, because the user is leaving. */
  #abandonWrites(): void {
    for (const { isSent, isInDoubt, reject } of this.#writes.splice(0))
      reject(
        isSent || isInDoubt
          ? new ChatError('UNCONFIRMED', 'You left before this was confirmed, and it may still take effect.')
          : new ChatError('UNREACHABLE', 'You left before this was sent.'),
      )
  }

  #forgetUser(): void {
    this.#credentials = undefined
    this.#messages.clear()
  }
}

/** The request id of the automatic login after a failover. */
const LOGIN_AGAIN = 'login-after-failover'

function noQuorum(): ChatError {
  return new ChatError('NO_QUORUM', 'Most servers are down, so this was not sent.')
}

function newId(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('')
}
