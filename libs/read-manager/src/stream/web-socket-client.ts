import { once } from 'node:events'
import type { WebSocket } from 'ws'
import type { StreamClient } from './stream-client.js'

/** Time between two pings. A client that answered none by the next one is gone. Milliseconds. */
const PING_MS = 15_000
/** Commands of one client that are carried out at once; others wait in the network. */
const COMMANDS_MAX = 100
/** How long a client may take to confirm the end of its stream. Milliseconds. */
const CLOSE_MS = 1000
/** With them a client says that it is done, or that its page or process ends (RFC 6455 §7.4.1). */
const GOODBYES: ReadonlySet<number> = new Set([1000, 1001, 1005])
const GOING_AWAY = 1001
const REFUSED = 1008

/** Answers one text of a client with another. Never throws. */
export type CommandHandler = (text: string) => Promise<string>

/** The client of a stream over a WebSocket, which gets each event as a text, and sends commands. */
export class WebSocketClient implements StreamClient {
  readonly #socket: WebSocket
  readonly #commands = new Set<Promise<void>>()
  readonly #closed: Promise<boolean>
  #answersPings = true
  #endCode = GOING_AWAY

  constructor(socket: WebSocket, handle: CommandHandler) {
    this.#socket = socket
    const pings = setInterval(() => this.#ping(), PING_MS)
    this.#closed = new Promise((resolve) => {
      socket.once('close', (code: number) => {
        clearInterval(pings)
        resolve(GOODBYES.has(code))
      })
    })
    // Of broken frames and connections; the end of the connection follows.
    socket.on('error', () => undefined)
    socket.on('pong', () => (this.#answersPings = true))
    socket.on('message', (data: Buffer, isBinary: boolean) => {
      const command = this.#answer(handle, isBinary ? '' : data.toString()).finally(() => {
        this.#commands.delete(command)
        if (this.#commands.size < COMMANDS_MAX && socket.isPaused) socket.resume()
      })
      this.#commands.add(command)
      if (this.#commands.size >= COMMANDS_MAX) socket.pause()
    })
  }

  get gone(): boolean {
    return this.#socket.readyState !== this.#socket.OPEN
  }

  onGone(listener: () => void): void {
    this.#socket.once('close', listener)
  }

  async saidGoodbye(): Promise<boolean> {
    const said = await this.#closed
    await Promise.all(this.#commands)
    return said
  }

  async write(events: Buffer | string): Promise<void> {
    const texts = textsOf(events.toString())
    await Promise.all(texts.map((text) => this.#send(text)))
    if (texts.some((text) => text.startsWith('{"event":"failure"'))) this.#endCode = REFUSED
  }

  /** Ends the connection, whether the client answers or not. */
  async end(): Promise<void> {
    if (this.#socket.readyState === this.#socket.CLOSED) return
    const timer = setTimeout(() => this.#socket.terminate(), CLOSE_MS)
    const closed = once(this.#socket, 'close')
    this.#socket.resume()
    this.#socket.close(this.#endCode)
    await closed
    clearTimeout(timer)
  }

  async #answer(handle: CommandHandler, text: string): Promise<void> {
    await this.#send(await handle(text))
  }

  /** Resolves when the text has left this process, or the client has. */
  #send(text: string): Promise<void> {
    return new Promise((resolve) => this.#socket.send(text, () => resolve()))
  }

  #ping(): void {
    // While it is not read from, its answers are not either.
    if (!this.#answersPings && !this.#socket.isPaused) {
      this.#socket.terminate()
      return
    }
    this.#answersPings = false
    if (!this.gone) this.#socket.ping()
  }
}

/** A message as it is, and other events with their names. Comments, which keep connections open, are left out. */
function textsOf(events: string): readonly string[] {
  const texts: string[] = []
  for (const event of events.split('\n\n')) {
    const fields = new Map(
      event
        .split('\n')
        .map((line) => [line.slice(0, line.indexOf(': ')), line.slice(line.indexOf(': ') + 2)]),
    )
    const [name, data] = [fields.get('event'), fields.get('data')]
    if (data !== undefined) texts.push(name === undefined ? data : `{"event":"${name}","data":${data}}`)
  }
  return texts
}
