import { PassThrough } from 'node:stream'
import { expect, test } from '@jest/globals'
import type { Message } from '@sluice/client'
import { systemClock } from '@sluice/foundation'
import { jsonFormat } from '../src/commands/remote/consume/message-format.js'
import { Screen } from '../src/terminal/screen.js'
import { Terminal } from '../src/terminal/terminal.js'

const TEXT = 'é\u001b[2J\r\u009b\u202e\\x41'

function printed(print: (terminal: Terminal, screen: Screen) => void): string {
  const out = Object.assign(new PassThrough(), { columns: 80, rows: 24 })
  print(new Terminal(out, systemClock, { colour: false }), new Screen(out, { colour: false }))
  return String(out.read(out.readableLength))
}

test('every kind of output escapes control characters', () => {
  const output = printed((terminal, screen) => {
    for (const method of ['plain', 'notice', 'failure', 'progress'] as const) terminal[method](TEXT)
    terminal.box([TEXT])
    terminal.log('broker-1', JSON.stringify({ level: 40, msg: TEXT, clientId: '\u001b[2J' }), false)
    screen.draw([{ text: TEXT }])
  })
  expect(output.split('é\\u001b[2J\\u000d\\u009b\\u202e\\x41')).toHaveLength(8)
  expect(output).not.toMatch(/[^\P{C}\n]/u)
})

test('JSON output keeps its value', () => {
  expect(JSON.parse(printed((terminal) => terminal.plain(JSON.stringify([TEXT], null, 2))))).toEqual([TEXT])
  const message = { text: TEXT, headers: {}, headerList: [], jobOptions: {} } as unknown as Message
  expect(JSON.parse(jsonFormat(true)(message) as string)).toEqual({ value: TEXT })
})
