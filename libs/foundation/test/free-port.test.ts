import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, test } from '@jest/globals'
import { freePort, freePorts } from '../src/index.js'

test('ports that are requested together are distinct', async () => {
  expect(new Set(await freePorts(20)).size).toBe(20)
})

test('a server can listen on a free port', async () => {
  const port = await freePort()
  const server = createServer().listen(port, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  await once(server.close(), 'close')
  expect(address).toMatchObject({ port })
})
