import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { encodeJson } from '@sluice/contracts'
import { RelayServer } from '@sluice/relay'

/** A stub manager that responds to every request immediately, to measure the load balancer in isolation. */

const READY = JSON.stringify({ status: 'success', component: 'write-manager', message: 'ready' })
const reply = {
  status: 200,
  isProblem: false,
  headers: [],
  receipt: new Uint8Array(0),
  body: encodeJson({ status: 'success', message: 'stored', topic: 'bench', partition: 'bench.1', offset: 1 }),
}

const server = createServer((_request, response) => {
  response.writeHead(200, { 'content-type': 'application/json' }).end(READY)
})
new RelayServer({
  nodeId: 'stub-manager',
  handle: () => Promise.resolve(reply),
  undelivered: () => undefined,
}).attach(server)
process.on('disconnect', () => process.exit(0))
server.listen(0, '127.0.0.1', () => process.send!({ port: (server.address() as AddressInfo).port }))
