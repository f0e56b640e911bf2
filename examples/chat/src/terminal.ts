import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { ChatClient } from './chat-client.js'
import { ChatError } from './chat-error.js'
import type { ChatMessage } from './protocol.js'
import { readServerAddresses } from './settings.js'

const HELP = `/register NAME PASSWORD   create an account and log in
/login NAME PASSWORD      log in and show unread messages
@NAME TEXT                send a message; later lines without @NAME go to the same user
/users [TEXT]             list users, optionally only those whose names contain TEXT
/messages                 list your messages with their numbers
/delete NUMBER            delete a message for both its sender and its recipient
/delete-account           delete your account and all its messages
/quit`

const CLOSE_MS = 10_000

/**
 * Runs the terminal client. It reads commands line by line and prints one line per event, so it also works in scripts.
 */
export async function runTerminal(words: readonly string[], env: NodeJS.ProcessEnv): Promise<void> {
  const lines = createInterface({
    input: process.stdin,
    output: process.stdout,
    terminal: process.stdin.isTTY,
  })
  const addresses = words.length > 0 ? words.join() : env['CHAT_ADDRESSES']
  const terminal = new Terminal(readServerAddresses({ ...env, CHAT_ADDRESSES: addresses }))
  console.log('Type /help for the commands.')
  for await (const line of lines) if (!(await terminal.enter(line.trim()))) break
  await terminal.close()
}

class Terminal {
  readonly #client: ChatClient
  #recipient: string | undefined
  /** The number of the newest message printed, so that no message is printed twice after a failover. */
  #shown = -1
  #isLoggingIn = false
  #isWritable = true
  /** The sends that are still pending. */
  readonly #open = new Set<Promise<void>>()

  constructor(addresses: readonly string[]) {
    this.#client = new ChatClient({
      addresses,
      openSocket: (address) => new WebSocket(address),
      onChange: () => this.#show(),
    })
  }

  /** Waits briefly for pending sends before closing, because a script's input ends before the responses arrive. */
  async close(): Promise<void> {
    await Promise.race([Promise.all(this.#open), delay(CLOSE_MS, undefined, { ref: false })])
    this.#client.close()
  }

  /** Handles one input line, and returns false if the user quits. It waits for commands, but not for message sends. */
  async enter(line: string): Promise<boolean> {
    const [command = '', ...words] = line.split(/\s+/)
    const addressed = /^@(\S+)\s*(.*)$/s.exec(line)
    if (command === '/quit') return false
    if (addressed !== null) this.#recipient = addressed[1]
    const text = addressed === null ? line : addressed[2]!
    if (command.startsWith('/')) await this.#run(command, words).catch((error: unknown) => fail(line, error))
    else if (text !== '') this.#send(text)
    return true
  }

  #send(text: string): void {
    if (this.#recipient === undefined) {
      console.log('No recipient. Start the message with @NAME.')
      return
    }
    const sent = this.#client
      .send(this.#recipient, text)
      .catch((error: unknown) => fail(text, error))
      .finally(() => this.#open.delete(sent))
    this.#open.add(sent)
  }

  async #run(command: string, words: readonly string[]): Promise<void> {
    const client = this.#client
    const [first = '', second = ''] = words
    switch (command) {
      case '/register':
        await client.register(first, second)
        await this.#logIn(first, second)
        break
      case '/login':
        await this.#logIn(first, second)
        break
      case '/users':
        console.log(`Users: ${(await client.users(first)).join(', ')}`)
        break
      case '/messages':
        for (const message of client.messages) console.log(`${message.number}  ${lineOf(message)}`)
        break
      case '/delete':
        await client.deleteMessage(Number(first))
        console.log(`Message ${first} was deleted.`)
        break
      case '/delete-account':
        await client.deleteAccount()
        console.log('Your account was deleted.')
        break
      default:
        console.log(HELP)
    }
  }

  /** Logs in, prints the unread messages, and then prints new messages as they arrive. */
  async #logIn(name: string, password: string): Promise<void> {
    this.#isLoggingIn = true
    try {
      await this.#client.logIn(name, password)
    } finally {
      this.#isLoggingIn = false
    }
    const { messages, username } = this.#client
    console.log(`You are logged in as ${username ?? name}.`)
    for (const message of messages)
      if (message.recipient === username && !message.isRead) console.log(lineOf(message))
    this.#shown = messages.at(-1)?.number ?? -1
    this.#show()
  }

  #show(): void {
    if (this.#isLoggingIn) return
    const { messages, username, isWritable } = this.#client
    for (const message of messages) {
      if (message.number <= this.#shown) continue
      this.#shown = message.number
      if (message.sender === username || !message.isRead) console.log(lineOf(message))
    }
    for (const { sender, isRead } of messages)
      if (!isRead && sender !== username) this.#client.markRead(sender)
    if (isWritable !== this.#isWritable)
      console.log(
        isWritable ? 'Messages can be sent again.' : 'Most servers are down: messages cannot be sent.',
      )
    this.#isWritable = isWritable
  }
}

function lineOf({ sender, recipient, message, time }: ChatMessage): string {
  return `${new Date(time).toTimeString().slice(0, 5)} ${sender} → ${recipient}: ${printable(message)}`
}

function fail(line: string, error: unknown): void {
  const reason = error instanceof ChatError ? error.message : String(error)
  console.log(`Failed: ${printable(line)} (${reason})`)
}

/** Replaces control characters, so that other users cannot move the cursor or change the text direction. */
function printable(text: string): string {
  return text.replaceAll(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, '�')
}
