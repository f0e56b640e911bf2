import { once } from 'node:events'
import { connect } from 'node:net'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { ManagerHeader } from '@sluice/contracts'
import { eventually } from '@sluice/foundation/testing'
import { Operation, requestFrame } from './raw-connection.js'
import { RECEIPT, RelayWorld } from './relay-world.js'

let world: RelayWorld

beforeEach(async () => {
  world = await RelayWorld.start()
})
afterEach(() => world.stop())

const consume = (body: object, query = ''): Promise<Response> =>
  fetch(`${world.url}/consumer/consume${query}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  })

/** A graceful stop sends all confirmations. */
async function confirmedAtStop(): Promise<readonly string[]> {
  await world.stopBalancer()
  return world.confirmed
}

test('a pending response is confirmed once it is sent, and no other', async () => {
  await (await consume({})).text()
  await (await consume({ pending: 1, large: 1 })).text()
  await eventually(() => expect(world.confirmed).toEqual([RECEIPT]), 60_000)
  expect(await confirmedAtStop()).toEqual([RECEIPT])
})

test('a response over the client connection is confirmed', async () => {
  await (await world.connect()).request(Operation.CONSUME, { pending: 1 })
  expect(await confirmedAtStop()).toEqual([RECEIPT])
})

test('a response that the manager has sent over HTTP is confirmed, and its receipt stays internal', async () => {
  // Such a query cannot be relayed.
  const response = await consume({}, '?delay_ms=pending')
  await response.text()
  expect(response.headers.has(ManagerHeader.RECEIPT)).toBe(false)
  expect(await confirmedAtStop()).toEqual([RECEIPT])
})

test('a response whose client disconnects before its last byte is not confirmed', async () => {
  const body = JSON.stringify({ pending: 1, large: 1 })
  const client = connect(world.port, '127.0.0.1')
  client.write(
    `POST /consumer/consume HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
  )
  await once(client, 'readable')
  client.destroy()
  await eventually(() => expect(world.requeued).toEqual([RECEIPT]), 60_000)
  expect(await confirmedAtStop()).toEqual([])
})

test('a frame whose connection closes before its last byte is not confirmed', async () => {
  const connection = await world.connect()
  connection.webSocket.pause()
  connection.send(requestFrame(1, Operation.CONSUME, { pending: 1, large: 1 }))
  await world.received(1)
  await world.untilGauge('sluice_open_calls', 0)
  connection.webSocket.terminate()
  await world.untilGauge('sluice_client_connections', 0)
  expect(await confirmedAtStop()).toEqual([])
})
