import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { expect, test } from '@jest/globals'
import { Command } from 'commander'
import {
  type GroupSettingsFlags,
  settingsFields,
  withGroupSettings,
} from '../src/commands/remote/group-settings.js'
import { addTopicCommands } from '../src/commands/remote/topic-commands.js'

test.each([
  ['--max-deliveries', '7'],
  ['--deliveries-max', '7'],
])('%s sets the delivery limit of a group', (flag, value) => {
  for (const words of [[flag, value], [`${flag}=${value}`]]) {
    const flags = withGroupSettings(new Command()).parse(words, { from: 'user' }).opts<GroupSettingsFlags>()
    expect(settingsFields(flags)).toEqual({ deliveries_max: 7 })
  }
})

test.each([
  ['--compacted', true],
  ['--compacted on', true],
  ['--compacted off', false],
  ['--retention-by-key on', true],
  ['--retention-by-key=off', false],
])('%s sets the compaction of a topic', async (flag, isCompacted) => {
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
    const program = new Command()
    addTopicCommands(program, { env, say: () => undefined, guarded: (action) => action() })
    await program.parseAsync(['topic', 'alter', 'orders', ...flag.split(' ')], { from: 'user' })
    expect(bodies).toEqual([{ retention_by_key: isCompacted }])
  } finally {
    server.close()
  }
})
