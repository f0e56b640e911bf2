import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, test } from '@jest/globals'
import { removedBrokers } from '../src/supervisor/cluster-requests.js'

const REMOVALS = [
  { id: 30, subject: 'broker/3' },
  { id: 10, subject: 'broker/1' },
]

test.each([
  ['ignores the brokers that a backed-up cluster removed', [{ id: 20, subject: 'recovery/restore-a1' }], [3]],
  ['keeps the removals from before a forced recovery', [{ id: 20, subject: 'recovery/a1' }], [3, 1]],
  ['gives up no broker if it cannot tell whether the cluster was restored', undefined, []],
])('the supervisor %s', async (_, recoveries, expected) => {
  const server = createServer(({ url }, response) => {
    const events = url!.includes('kind=broker-removed') ? REMOVALS : recoveries
    response.writeHead(events === undefined ? 503 : 200).end(JSON.stringify({ audit_events: events }))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  try {
    // Loading the HTTP client must not count against the request's timeout.
    await (await fetch(`http://127.0.0.1:${port}`)).text()
    expect(await removedBrokers({ host: '127.0.0.1', port, key: undefined, pass: 'none' })).toEqual(expected)
  } finally {
    server.close().closeAllConnections()
  }
})
