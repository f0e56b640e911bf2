import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { expect, test } from '@jest/globals'
import { Command } from 'commander'
import { createProgram } from '../src/command-line.js'
import { groupOptionsOf } from '../src/commands/remote/forward/forward-group.js'
import { settingsFields, withGroupSettings } from '../src/commands/remote/group-settings.js'
import { addTopicCommands } from '../src/commands/remote/topic-commands.js'
import { addRunCommand } from '../src/commands/run-command.js'

test('--max-deliveries sets the delivery limit of a group', () => {
  const flags = withGroupSettings(new Command()).parse(['--max-deliveries', '7'], { from: 'user' }).opts()
  expect(settingsFields(flags)).toEqual({ max_deliveries: 7 })
})

test.each([
  ['group alter workers --deliveries-max 7', 'Use --max-deliveries instead'],
  ['topic alter orders --retention-by-key=on', 'Use --compacted or --no-compacted instead'],
])('sluice %s fails, and names the new flag', async (line, advice) => {
  const [noun, verb, ...words] = line.split(' ')
  const command = createProgram()
    .commands.find((one) => one.name() === noun)!
    .commands.find((one) => one.name() === verb)!
  let errors = ''
  command.exitOverride().configureOutput({ writeErr: (text) => (errors += text) })
  await expect(command.parseAsync(words, { from: 'user' })).rejects.toThrow('unknown option')
  expect(errors).toContain(advice)
})

test.each([
  ['0', 0],
  ['none', null],
])('--max-stalls %s reaches a group and a forwarder', (text, value) => {
  const flags = withGroupSettings(new Command()).parse(['--max-stalls', text], { from: 'user' }).opts()
  expect(settingsFields(flags)).toEqual({ max_stalls: value })
  expect(groupOptionsOf(flags, { isNew: false })).toEqual({ maxStalls: value })
})

/** Runs a `sluice topic` command, and returns the bodies of the requests that it sent. */
async function requestsOf(command: string): Promise<readonly unknown[]> {
  const bodies: unknown[] = []
  const server = createServer((request, response) => {
    void json(request).then((body) => {
      bodies.push(body)
      response.setHeader('content-type', 'application/json').end('{"status":"success"}')
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  try {
    const env = { SLUICE_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
    const program = quietProgram()
    addTopicCommands(program, {
      env,
      say: () => undefined,
      notice: () => undefined,
      guarded: (action) => action(),
    })
    await program.parseAsync(['topic', ...command.split(' ')], { from: 'user' })
    return bodies
  } finally {
    server.close()
  }
}

/** A program that throws on a usage error instead of printing it and exiting. */
function quietProgram(): Command {
  return new Command().exitOverride().configureOutput({ writeErr: () => undefined })
}

test.each([
  ['--compacted', true],
  ['--no-compacted', false],
])('%s sets the compaction of a topic, before or after its name', async (flag, isCompacted) => {
  for (const words of [`${flag} orders`, `orders ${flag}`]) {
    expect(await requestsOf(`create ${words}`)).toEqual([{ topic_name: 'orders', compacted: isCompacted }])
    expect(await requestsOf(`alter ${words}`)).toEqual([{ compacted: isCompacted }])
  }
})

test('a change of another setting leaves the compaction of a topic alone', async () => {
  expect(await requestsOf('alter orders --partitions 2')).toEqual([{ partitions: 2 }])
})

test('--compacted takes no value', async () => {
  await expect(requestsOf('alter orders --compacted off')).rejects.toThrow('too many arguments')
})

test.each([
  ['broker --settings missing.env', 'The settings file missing.env does not exist'],
  ['--settings missing.env broker', 'The settings file missing.env does not exist'],
  ['--settings missing.env -- broker', 'The settings file missing.env does not exist'],
  ['--settings missing.env', "missing required argument 'process'"],
  ['--settings missing.env other.env', "unknown process 'other.env'"],
])('sluice run %s tells the process from the settings files', async (words, reason) => {
  const program = quietProgram()
  addRunCommand(program, { env: {}, notice: () => undefined, guarded: (action) => action() })
  await expect(program.parseAsync(['run', ...words.split(' ')], { from: 'user' })).rejects.toThrow(reason)
})
