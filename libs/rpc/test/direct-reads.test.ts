import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { readDirectly } from '../src/direct-reads.js'

let server: Server
let peer: Socket
let socket: Socket

beforeEach(async () => {
  server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  peer = connect((server.address() as AddressInfo).port, '127.0.0.1').resume()
  ;[socket] = (await once(server, 'connection')) as [Socket]
})

afterEach(async () => {
  peer.destroy()
  // This hangs if the server still counts the connection.
  await once(server.close(), 'close')
})

test('bytes that the socket had buffered come first, and chunks stay intact after later reads', async () => {
  const sent = Buffer.alloc(300_000, 'abcdefg')
  const chunks: Uint8Array[] = []
  socket.unshift(sent.subarray(0, 5))
  const direct = readDirectly(socket, {
    room: () => undefined,
    receive: (bytes) => chunks.push(bytes as Uint8Array),
  })
  peer.end(sent.subarray(5))
  await once(direct, 'end')
  expect(Buffer.concat(chunks).equals(sent)).toBe(true)
})

test("this version of Node reads into the receiver's memory", async () => {
  const room = Buffer.alloc(10)
  const received: unknown[] = []
  const direct = readDirectly(socket, { room: () => room, receive: (bytes) => received.push(bytes) })
  peer.end('hello')
  await once(direct, 'end')
  expect(received).toEqual([5])
  expect(room.toString('utf8', 0, 5)).toBe('hello')
})

test('destroying the original socket closes the connection', async () => {
  const direct = readDirectly(socket, { room: () => undefined, receive: () => undefined })
  socket.destroy()
  await once(peer, 'close')
  expect(direct.destroyed).toBe(true)
})
