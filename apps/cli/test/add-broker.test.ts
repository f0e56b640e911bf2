import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from '@jest/globals'
import { addBroker } from '../src/supervisor/cluster-requests.js'

test('adding a broker times out if the manager never responds, also after a garbage collection', async () => {
  setFlagsFromString('--expose-gc')
  const collectGarbage = runInNewContext('gc') as () => void
  const server = createServer(() => collectGarbage())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  try {
    const { signal } = new AbortController()
    await expect(
      addBroker({ host: '127.0.0.1', port, key: undefined, pass: 'none' }, 1, { timeoutMs: 500, signal }),
    ).rejects.toThrow(/time/)
  } finally {
    server.close().closeAllConnections()
  }
})
