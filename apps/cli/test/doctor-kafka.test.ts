import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { afterEach, describe, expect, test } from '@jest/globals'
import { API_VERSIONS, encodeResponse } from '@sluice/kafka-protocol'
import type { BrokerView } from '../src/commands/remote/broker-view.js'
import { checkKafka, type KafkaProbe } from '../src/commands/remote/doctor/check-kafka.js'
import { probeKafka } from '../src/commands/remote/doctor/kafka-probe.js'
import { freePort } from './free-port.js'

/** A broker whose listener `inside` is at port 100 + id, and `outside` at port 200 + id. */
function broker(id: number, more: Partial<BrokerView> = {}): BrokerView {
  const kafka_listeners = [
    { name: 'inside', host: 'localhost', port: 100 + id },
    { name: 'outside', host: '127.0.0.1', port: 200 + id },
  ]
  return {
    broker_id: id,
    status: 'alive',
    state: 'active',
    version: '0.4.0',
    kafka_listeners,
    ...more,
  } as BrokerView
}

const reaching =
  (...ports: readonly number[]): KafkaProbe =>
  ({ port }) =>
    Promise.resolve(ports.includes(port) ? undefined : 'connection refused')

describe('the check of the Kafka addresses', () => {
  const brokers = [broker(1), broker(2)]

  test('passes if one listener is reachable on all brokers, and names the other addresses', async () => {
    expect(await checkKafka(brokers, false, reaching(101, 201, 202))).toEqual({
      findings: [],
      summary: 'reachable through listener outside; not reachable from this machine: inside://localhost:102',
    })
  })

  test('reports the unreachable addresses of a listener that is reachable on some brokers', async () => {
    const { findings } = await checkKafka(brokers, false, reaching(201))
    expect(findings).toMatchObject([{ code: 'kafka-unreachable', subject: '127.0.0.1:202' }])
  })

  test('finds a fault in a cluster without a reachable address only if the cluster is local', async () => {
    const remote = await checkKafka(brokers, false, reaching())
    expect(remote).toMatchObject({ findings: [], isSkipped: true })
    expect(remote.unchecked).toHaveLength(4)
    expect((await checkKafka(brokers, true, reaching())).findings).toHaveLength(4)
  })

  test('ignores brokers that are down, and reports a running one without a listener', async () => {
    const mixed = [broker(1), broker(2, { version: null }), broker(3, { kafka_listeners: [] })]
    const { findings } = await checkKafka(mixed, true, reaching(101, 201))
    expect(findings).toMatchObject([{ code: 'kafka-listener-missing', subject: 'broker/3' }])
  })
})

describe('the Kafka probe', () => {
  let server: Server | undefined
  afterEach(() => void server?.close())

  async function probeServer(respond: (socket: Socket) => void): Promise<string | undefined> {
    server = createServer((socket) => socket.on('error', () => undefined).once('data', () => respond(socket)))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return probeKafka({ host: '127.0.0.1', port: (server.address() as AddressInfo).port })
  }

  test('accepts a response to ApiVersions', async () => {
    const response = encodeResponse(API_VERSIONS, 0, 1, { errorCode: 0, apiKeys: [], throttleTimeMs: 0 })
    expect(await probeServer((socket) => socket.end(Buffer.concat(response)))).toBeUndefined()
  })

  test('rejects a server of another protocol', async () => {
    const failure = await probeServer((socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'))
    expect(failure).toBe('the server at this address does not respond to Kafka requests')
  })

  test('reports a closed port', async () => {
    expect(await probeKafka({ host: '127.0.0.1', port: await freePort() })).toMatch(/refused/i)
  })
})
