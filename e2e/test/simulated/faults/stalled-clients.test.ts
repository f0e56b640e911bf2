import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect, test } from '@jest/globals'
import { encodeRecordBatch } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { API_VERSIONS, encodeRequest, ErrorCode, PRODUCE } from '@sluice/kafka-protocol'
import { connectionBudget } from '@sluice/service'
import { WireClient } from '../../../src/harness/kafka-wire-client.js'
import { cluster, onCleanup, sluice, topic, useCluster } from '../fixture.js'

const MIB = 1024 * 1024
const LARGE = 'x'.repeat(900_000)
/** The time in which an upload counts as stalled, and a retry. */
const BLOCKED_MS_MAX = 8000

useCluster({
  brokers: 1,
  env: { LOAD_BALANCER_BODIES_BYTES_MAX: String(4 * MIB) },
  topics: { prefix: 'uploads', partitions: 1 },
})

interface Upload {
  readonly socket: Socket
  received: string
}

async function openUpload(): Promise<Upload> {
  const socket = connect(cluster.simulated.loadBalancers[0]!.port, '127.0.0.1').on('error', () => undefined)
  onCleanup(() => socket.destroy())
  await once(socket, 'connect')
  const upload = { socket, received: '' }
  socket.on('data', (chunk: Buffer) => (upload.received += chunk.toString('latin1')))
  return upload
}

async function openKafka(): Promise<WireClient> {
  const client = await WireClient.open(cluster.kafkaBrokers[0]!)
  onCleanup(() => client.socket.destroy())
  return client
}

async function beginHttp(sizeBytes: number): Promise<Upload> {
  const upload = await openUpload()
  upload.socket.write(
    `POST /producer/produce HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${sizeBytes}\r\n\r\n`,
  )
  return upload
}

async function beginWebSocket(sizeBytes: number): Promise<Upload> {
  const upload = await openUpload()
  upload.socket.write(
    'GET /connection HTTP/1.1\r\nhost: localhost\r\nconnection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\nsec-websocket-protocol: sluice.v1\r\n\r\n',
  )
  await once(upload.socket, 'data')
  const header = Buffer.concat([Buffer.of(0x82, 0xff), Buffer.alloc(12)])
  header.writeUInt32BE(sizeBytes, 6)
  upload.socket.write(header)
  return upload
}

async function durationOf(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now()
  await work()
  return performance.now() - startedMs
}

function produceRequest(value: string) {
  const records = encodeRecordBatch({
    records: [{ key: null, value: Buffer.from(value), timestamp: Date.now(), headers: [] }],
  })
  return { acks: -1, topicData: [{ name: topic, partitionData: [{ records }] }] }
}

async function produce(client: WireClient, value: string): Promise<void> {
  const { responses } = await client.send(PRODUCE, 9, produceRequest(value))
  expect(responses[0]!.partitionResponses[0]!.errorCode).toBe(ErrorCode.NONE)
}

/** Sends the bytes at 2 KiB per second. */
async function sendSlowly(socket: Socket, bytes: Buffer): Promise<void> {
  for (let at = 0; at < bytes.length; at += 2048) {
    await delay(1000)
    socket.write(bytes.subarray(at, at + 2048))
  }
}

test.each([
  { name: 'HTTP', begin: beginHttp, error: 'REQUEST_TIMEOUT' },
  { name: "the library's connection", begin: beginWebSocket, error: 'the upload stalled' },
])('stalled uploads over $name give way to a large publish, and a slow one does not', async (transport) => {
  const slow = await beginHttp(MIB / 4)
  slow.socket.write(Buffer.alloc(MIB / 4 - 50_000, ' '))
  const sent = sendSlowly(slow.socket, Buffer.alloc(50_000, ' '))
  const stalled: Upload[] = []
  for (let count = 0; count < 15; count++) {
    stalled.push(await transport.begin(MIB / 4))
    stalled.at(-1)!.socket.write(Buffer.alloc(MIB / 4 - 100, ' '))
  }
  await delay(100)
  expect(await durationOf(() => sluice.publish(topic, LARGE))).toBeLessThan(BLOCKED_MS_MAX)
  await sent
  await eventually(() => expect(slow.received).toContain('MALFORMED_JSON'))
  expect(stalled.filter(({ received }) => received.includes(transport.error))).toHaveLength(4)
})

test('stalled Kafka uploads do not block large requests, and a slow one completes', async () => {
  await sluice.publish(topic, 'first')
  const slow = await openKafka()
  const header = { correlationId: 1, clientId: 'slow' }
  const request = Buffer.concat(encodeRequest(PRODUCE, 9, header, produceRequest(LARGE)))
  slow.socket.write(request.subarray(0, -100_000))
  const response = slow.nextFrame()
  await delay(100)
  const sent = sendSlowly(slow.socket, request.subarray(-100_000))
  const stalled = Buffer.alloc(4 * MIB)
  stalled.writeUInt32BE(4 * MIB)
  for (let count = 0; count < 16; count++) (await openKafka()).socket.write(stalled)
  await delay(100)
  const producer = await openKafka()
  for (let count = 0; count < 3; count++)
    expect(await durationOf(() => produce(producer, LARGE))).toBeLessThan(2000)
  await sent
  expect((await response).length).toBeGreaterThan(0)
})

test('a leak of Kafka connections stays within the open files, and locks no client out', async () => {
  await sluice.publish(topic, 'first')
  await cluster.simulated.brokers[0]!.process.run(() => void (connectionBudget().filesMax = () => 128))
  await delay(1000)
  const idle = await openKafka()
  await idle.send(API_VERSIONS, 0, {})
  const leaked: WireClient[] = []
  for (let count = 0; count < 200; count++) leaked.push(await openKafka())
  await delay(100)
  expect(leaked.filter(({ socket }) => !socket.destroyed).length).toBeLessThan(96)
  await produce(await openKafka(), 'new')
  await produce(idle, 'idle')
  await eventually(async () => {
    const overview = await fetch(`${cluster.simulated.url}/overview`)
    expect(await overview.text()).toContain('a client that leaks connections')
  }, 20_000)
})
