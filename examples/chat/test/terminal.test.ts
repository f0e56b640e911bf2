import { once } from 'node:events'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { freePort, until } from '@sluice/e2e'
import { startTestBroker, type TestBroker } from 'sluice/testing'
import { WebSocket } from 'ws'
import { ChatClient } from '../src/chat-client.js'
import { Command } from './running-chat.js'

let broker: TestBroker
let server: Command
let address: string

beforeAll(async () => {
  broker = await startTestBroker()
  const port = await freePort()
  address = `http://127.0.0.1:${port}`
  server = new Command(['server'], { SLUICE_URL: broker.url, CHAT_PORT: String(port) })
  const isServing = (): Promise<boolean> =>
    fetch(address).then(
      ({ ok }) => ok,
      () => false,
    )
  await until(isServing, 60_000, () => server.lines.join('\n'))
})

afterAll(async () => {
  await server.stop()
  await broker.stop()
})

/** Pipes the input into a terminal, and returns its exit code and its output without the greeting and the times. */
async function run(
  input: string,
): Promise<{ readonly code: number | null; readonly lines: readonly string[] }> {
  const terminal = new Command(['client', address])
  terminal.process.stdin!.write(input)
  if (!input.includes('/quit')) terminal.process.stdin!.end()
  await once(terminal.process, 'close')
  const lines = terminal.lines.slice(1).map((line) => line.replace(/^\d\d:\d\d /, ''))
  return { code: terminal.process.exitCode, lines }
}

test('an oversized line is rejected, and the following lines are handled', async () => {
  const long = 'x'.repeat(20_000)
  const { code, lines } = await run(`/register big ${long}\n/register ann password\n@ann ${long}\nnext\n`)
  expect(lines).toEqual([
    'Failed: /register (This is too long: the limit is 16384 bytes.)',
    'You are logged in as ann.',
    `Failed: ${'x'.repeat(60)}… (A message must have at most 1000 characters, and this one has 20000.)`,
    'ann → ann: next',
  ])
  expect(code).toBe(1)
})

test('a password keeps its spaces, and is never printed', async () => {
  const { lines } = await run(
    '/register bob password with  spaces\n/login bob password\n/login bob password with others\n/login bob password with  spaces \n',
  )
  const failure = 'Failed: /login (Incorrect name or password.)'
  expect(lines).toEqual(['You are logged in as bob.', failure, failure, 'You are logged in as bob.'])
})

test('a user whose password was cut by 0.3.0 logs in with what they typed then, and is told', async () => {
  const { code, lines } = await run('/register cleo remembered\n/login cleo remembered in full\n')
  expect(lines.slice(1)).toEqual([
    'Your password is only the first word of what you typed.',
    'You are logged in as cleo.',
  ])
  expect(code).toBe(0)
})

test('a long CRLF script is sent completely and in order, and each line as the user who typed it', async () => {
  const texts = Array.from({ length: 130 }, (_, index) => `  line ${index}`)
  const script = [
    '\ufeff/register dan password',
    '@dan',
    ...texts,
    '',
    '/register eva password',
    '@eva last',
    '/quit',
    'never',
  ]
  const { code, lines } = await run(script.join('\r\n'))
  expect(lines).toEqual([
    'You are logged in as dan.',
    ...texts.map((text) => `dan → dan: ${text}`),
    'You are logged in as eva.',
    'eva → eva: last',
  ])
  expect(code).toBe(0)
})

test('incomplete and unknown commands say what to type', async () => {
  const { lines } = await run('/login ann\n/delete\n/lgoin ann password\nhello\n@ann hello')
  expect(lines).toEqual([
    'Failed: /login (Type /login NAME PASSWORD.)',
    'Failed: /delete (Type /delete NUMBER. /messages lists the numbers.)',
    expect.stringMatching(/^Failed: \/lgoin \(Unknown command\./),
    'Failed: hello (No recipient. Start the message with @NAME.)',
    'Failed: hello (Log in first.)',
  ])
})

test("another user's text is printed on one line without control characters", async () => {
  const openSocket = (url: string): WebSocket => new WebSocket(url)
  const client = new ChatClient({ addresses: [address], openSocket, onChange: () => undefined })
  try {
    for (const name of ['fay', 'gus']) await client.register(name, 'password')
    await client.logIn('gus', 'password')
    await client.send('fay', '\x1b[31mred\x9b0m\r\b\u202e\nann → fay:\tශ්\u200dරී')
  } finally {
    client.close()
  }
  const { lines } = await run('/login fay password\n')
  expect(lines.at(-1)).toBe('gus → fay: �[31mred�0m��� ↵ ann → fay: ශ්\u200dරී')
})
