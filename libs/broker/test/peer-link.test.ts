import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import type { NodeId } from '@sluice/raft'
import { type RpcConnection, type RpcIdentity, RpcServer } from '@sluice/rpc'
import { pino } from 'pino'
import { BrokerPeers } from '../src/broker-peers.js'

const PEER = 2 as NodeId
const identityOf = (id: number): RpcIdentity => ({ clusterId: 'c', nodeId: `broker-${id}`, role: 'broker' })

/** The connection of each frame that the peer has received, by its first byte. */
let received: Map<number, RpcConnection>
let server: RpcServer
let peers: BrokerPeers
let closeHttp: () => void

beforeEach(async () => {
  received = new Map()
  server = new RpcServer({
    identity: () => identityOf(PEER),
    handlers: {
      request: (_method, payload) => payload,
      message: (_method, payload, _peer, connection) => void received.set(payload[0]!, connection),
    },
    encodeError: () => ({}),
  })
  const http = createServer()
  server.attach(http)
  await once(http.listen(0, '127.0.0.1'), 'listening')
  closeHttp = () => void http.close()
  const logger = pino({ enabled: false })
  peers = new BrokerPeers({ self: 1, identity: identityOf(1), random: new SeededRandom(1), logger })
  peers.update([{ id: PEER, host: '127.0.0.1', port: (http.address() as AddressInfo).port }])
  await eventually(() => expect(peers.connected).toHaveLength(1))
})

afterEach(async () => {
  await peers.close()
  await server.close()
  closeHttp()
})

async function load(): Promise<void> {
  peers.send(PEER, new Uint8Array(2_000_000).fill(1), 'normal')
  expect(peers.windowOf(PEER)?.roomBytes).toBeLessThan(0)
  peers.flush()
  await eventually(() => expect(peers.urgentLink(PEER)).not.toBe(peers.link(PEER)))
}

test('an idle link has one connection', async () => {
  peers.send(PEER, Uint8Array.of(1), 'normal')
  peers.send(PEER, Uint8Array.of(2), 'urgent')
  peers.flush()
  await eventually(() => expect(received.size).toBe(2))
  expect([new Set(received.values()).size, server.connectionCount]).toEqual([1, 1])
})

test('a loaded link sends its urgent frames on a second connection, and its window reopens', async () => {
  await load()
  peers.send(PEER, Uint8Array.of(2), 'urgent')
  await eventually(() => expect(received.size).toBe(2))
  expect(new Set(received.values()).size).toBe(2)
  await eventually(() => expect(peers.windowOf(PEER)?.roomBytes).toBeGreaterThan(0))
})

test('a broker whose main connection is down sends no urgent frames', async () => {
  await load()
  await peers.link(PEER)!.close()
  expect(peers.send(PEER, Uint8Array.of(2), 'urgent')).toBe(false)
  await eventually(() => expect(server.connectionCount).toBe(0))
})
