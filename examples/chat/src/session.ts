import { ChatError } from './chat-error.js'
import type { Account } from './chat-state.js'
import { hashPassword, isPassword } from './password.js'
import { type Push, type Reply, type Request, requestSchema } from './protocol.js'
import type { Replica } from './replica.js'

/** A registry of the sessions of logged-in accounts. */
export interface Directory {
  add(account: number, session: Session): void
  remove(account: number, session: Session): void
}

/** One client connection. It tracks the logged-in user, and authorises and handles the requests. */
export class Session {
  readonly #replica: Replica
  readonly #directory: Directory
  readonly #send: (text: string) => void
  #account: Account | undefined
  #isClosed = false

  /** @param send sends a JSON string to the client */
  constructor(replica: Replica, directory: Directory, send: (text: string) => void) {
    this.#replica = replica
    this.#directory = directory
    this.#send = send
  }

  /** Handles a request and sends the response. Never throws. */
  async receive(text: string): Promise<void> {
    const { id, request, problem } = parseRequest(text)
    try {
      if (request === undefined) throw new ChatError('INVALID_REQUEST', problem)
      this.#reply(await this.#respond(request))
    } catch (error) {
      if (!(error instanceof ChatError)) console.error('A request failed:', error)
      const known =
        error instanceof ChatError ? error : new ChatError('UNCONFIRMED', 'Internal server error.')
      this.#reply({ type: 'E', id, payload: known.failure })
    }
  }

  push(push: Push): void {
    this.#send(JSON.stringify(push))
    if (push.type === 'U' && push.payload.username === this.#account?.username) this.logOff()
  }

  logOff(): void {
    if (this.#account !== undefined) this.#directory.remove(this.#account.number, this)
    this.#account = undefined
  }

  /** Called when the client disconnects. */
  close(): void {
    this.#isClosed = true
    this.logOff()
  }

  #reply(reply: Reply): void {
    this.#send(JSON.stringify(reply))
  }

  async #respond(request: Request): Promise<Reply> {
    const { type, id } = request
    const { state } = this.#replica
    switch (type) {
      case 'R':
        return { type: 'S', id, payload: { position: await this.#register(request) } }
      case 'L':
        return { type: 'S', id, payload: { username: await this.#logIn(request.payload) } }
      case 'O':
        this.logOff()
        return { type: 'S', id, payload: {} }
      case 'G':
        return { type: 'G', id, payload: { users: state.usernames(request.payload?.search ?? '') } }
      case 'GM': {
        const { number } = this.#loggedIn()
        const messages = request.payload?.unread === true ? state.unreadOf(number) : state.messagesOf(number)
        return { type: 'BM', id, payload: { messages, position: this.#replica.position } }
      }
      case 'GS': {
        const unread = this.#account === undefined ? 0 : state.unreadOf(this.#account.number).length
        return { type: 'V', id, payload: { unread, isWritable: this.#replica.isWritable } }
      }
      default:
        return { type: 'S', id, payload: { position: await this.#write(request) } }
    }
  }

  async #register({ id, payload }: Request & { type: 'R' }): Promise<number> {
    const { username, password } = payload
    const passwordHash = await hashPassword(password, `${username} ${id}`)
    return this.#replica.write({ type: 'R', id, username, passwordHash })
  }

  async #logIn({ username, password, position = -1 }: (Request & { type: 'L' })['payload']): Promise<string> {
    await this.#replica.reach(position)
    const account = this.#replica.state.accountOf(username)
    const isRight = account !== undefined && (await isPassword(password, account.passwordHash))
    // The account may have been deleted while the password was checked.
    if (!isRight || !this.#replica.state.hasAccount(account.number))
      throw new ChatError('LOGIN_FAILED', 'Incorrect name or password.')
    this.logOff()
    if (!this.#isClosed) {
      this.#account = account
      this.#directory.add(account.number, this)
    }
    return account.username
  }

  #write(request: Request & { type: 'M' | 'D' | 'U' | 'W' }): Promise<number> {
    const { number: account, username } = this.#loggedIn()
    const { id } = request
    switch (request.type) {
      case 'M': {
        const { sender = username, recipient, message } = request.payload
        if (sender.toLowerCase() !== username.toLowerCase())
          throw new ChatError('LOGIN_FIRST', `Cannot send as ${sender}: you are logged in as ${username}.`)
        return this.#replica.write({ type: 'M', id, account, recipient, message })
      }
      case 'D':
        return this.#replica.write({ type: 'D', id, account, ...request.payload })
      case 'U':
        return this.#replica.write({ type: 'U', id, account })
      case 'W':
        return this.#replica.write({ type: 'W', id, account, ...request.payload })
    }
  }

  /** @throws ChatError LOGIN_FIRST */
  #loggedIn(): Account {
    if (this.#account === undefined) throw new ChatError('LOGIN_FIRST', 'Log in first.')
    return this.#account
  }
}

/**
 * Parses a request. Returns the id even for an invalid request, if it has one, so that the error response can carry it.
 */
function parseRequest(text: string): {
  readonly id: string
  readonly request?: Request
  readonly problem: string
} {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    return { id: '', problem: 'The request is not JSON.' }
  }
  const id = (value as { id?: unknown } | null)?.id
  const result = requestSchema.safeParse(value)
  if (result.success) return { id: result.data.id, request: result.data, problem: '' }
  const [issue] = result.error.issues
  const place = issue?.path.join('.') ?? ''
  return { id: typeof id === 'string' ? id : '', problem: `${place}: ${issue?.message ?? 'is invalid'}` }
}
