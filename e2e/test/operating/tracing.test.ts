import { mkdtemp, rm } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'
import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { until } from '@sluice/foundation/testing'
import { makeCertificate } from '../../src/harness/certificate-files.js'
import { type ClusterOptions, LocalCluster } from '../../src/harness/local-cluster.js'
import { TraceCollector } from '../../src/harness/trace-collector.js'

const closers: (() => void | Promise<void>)[] = []
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close()
})

async function tracedCluster(
  collectorOptions: { readonly responds?: boolean },
  { env, ...options }: ClusterOptions,
): Promise<{ readonly cluster: LocalCluster; readonly collector: TraceCollector }> {
  const collector = await TraceCollector.start(collectorOptions)
  closers.push(() => collector.close())
  const cluster = await LocalCluster.start({
    brokers: 1,
    ...options,
    env: { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, OTEL_BSP_SCHEDULE_DELAY: '100', ...env },
  })
  closers.push(() => cluster.destroy())
  return { cluster, collector }
}

const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736'
const OTHER_TRACE = '0af7651916cd43dd8448eb211c80319c'
const UNSAMPLED_TRACE = 'c0ffee1916cd43dd8448eb211c80319c'
const STATE = 'shop=a1,ot=th:8'
/** Compose passes an unset variable as an empty one. */
const EMPTY_VARIABLES = Object.fromEntries(
  [
    'EXPORTER_OTLP_TRACES_ENDPOINT',
    'EXPORTER_OTLP_HEADERS',
    'EXPORTER_OTLP_TIMEOUT',
    'TRACES_EXPORTER',
    'TRACES_SAMPLER',
    'BSP_MAX_QUEUE_SIZE',
    'RESOURCE_ATTRIBUTES',
  ].map((name) => [`OTEL_${name}`, '']),
)
const URL_ATTRIBUTES = { 'url.path': '/producer/produce', 'url.scheme': 'http' }
const parentOf = (trace: string, flags = '01'): string => `00-${trace}-00f067aa0ba902b7-${flags}`

test('a message is traced from its produce request to its commit, and its delivery links to that trace', async () => {
  const { cluster, collector } = await tracedCluster(
    {},
    { env: { ...EMPTY_VARIABLES, OTEL_SERVICE_NAME: 'orders-broker' } },
  )
  const { api } = cluster
  const producer = await api.registerProducer('orders')
  const consumer = await api.registerConsumer('orders')
  const publish = (traceparent: string): Promise<unknown> => {
    const body = { producer_id: producer, topic_name: 'orders', message: 'm', headers: { traceparent } }
    return api.raw('POST', '/producer/produce?key=confidential', JSON.stringify(body), {
      traceparent,
      tracestate: STATE,
    })
  }
  await publish(parentOf(UNSAMPLED_TRACE, '00'))
  await publish(parentOf(TRACE))
  const call = { consumer_id: consumer, topic_name: 'orders', max_messages: 10 }
  await api.raw('POST', '/consumer/consume', JSON.stringify(call), { traceparent: parentOf(OTHER_TRACE) })

  const named = (name: string) => collector.spans.find((span) => span.name === name)
  await until(
    () =>
      ['POST /producer/produce', 'publish', 'commit', 'deliver', 'POST /consumer/consume'].every(
        (name) => named(name) !== undefined,
      ),
    20_000,
    () => `these came: ${JSON.stringify(collector.spans)}`,
  )
  const received = named('POST /producer/produce')!
  const published = named('publish')!
  const messaging = { 'messaging.system': 'sluice', 'messaging.destination.name': 'orders' }
  expect([received, published, named('commit')!].map(({ traceState }) => traceState)).toEqual([
    STATE,
    STATE,
    STATE,
  ])
  expect(received).toMatchObject({
    traceId: TRACE,
    parentSpanId: '00f067aa0ba902b7',
    component: 'load-balancer',
    service: 'orders-broker',
    attributes: URL_ATTRIBUTES,
  })
  expect(JSON.stringify(collector.spans)).not.toContain('confidential')
  expect(published).toMatchObject({
    traceId: TRACE,
    parentSpanId: received.spanId,
    component: 'write-manager',
    kind: 'producer',
    attributes: { ...messaging, 'messaging.operation.name': 'publish', 'messaging.operation.type': 'send' },
  })
  expect(named('commit')).toMatchObject({
    traceId: TRACE,
    parentSpanId: published.spanId,
    component: 'broker',
    attributes: messaging,
  })
  expect(named('deliver')).toMatchObject({
    traceId: OTHER_TRACE,
    parentSpanId: named('POST /consumer/consume')!.spanId,
    component: 'read-manager',
    kind: 'consumer',
    attributes: { ...messaging, 'messaging.operation.type': 'receive' },
    links: expect.arrayContaining([TRACE]),
  })
  // An unsampled trace is not recorded.
  expect(collector.spans.filter(({ traceId }) => traceId === UNSAMPLED_TRACE)).toEqual([])

  const traceId = 'ab'.repeat(16)
  await api.raw('POST', '/topics/orders/messages', '{"message":"m"}', { traceparent: parentOf(traceId) })
  const spans = () => collector.spans.filter((span) => span.traceId === traceId)
  await until(
    () =>
      ['commit', 'publish', 'POST /topics/:topic/messages'].every((name) =>
        spans().some((span) => span.name === name),
      ),
    20_000,
    () => `these came: ${JSON.stringify(spans())}`,
  )
  expect(spans().find(({ name }) => name === 'publish')).toMatchObject({ attributes: messaging })
}, 90_000)

test('messages of the client library belong to the traces that their headers name, in spans named after their topic', async () => {
  const directory = await mkdtemp(path.join(os.tmpdir(), 'sluice-tracing-'))
  closers.push(() => rm(directory, { recursive: true }))
  const { cert, key, ca } = await makeCertificate(directory, 'public')
  const { cluster, collector } = await tracedCluster(
    {},
    {
      single: true,
      env: {
        OTEL_SEMCONV_STABILITY_OPT_IN: 'http,messaging',
        LOAD_BALANCER_TLS_CERT_FILE: cert,
        LOAD_BALANCER_TLS_KEY_FILE: key,
      },
    },
  )
  const sluice = new Sluice(`https://127.0.0.1:${cluster.port}`, {
    caFile: ca,
    headers: () => ({ traceparent: parentOf(TRACE), tracestate: STATE }),
  })
  await sluice.publish('orders', 'm')
  await sluice.close()
  const named = (name: string) => collector.spans.filter((span) => span.name === name)
  await until(
    () =>
      ['commit orders', 'publish orders', 'POST /producer/produce'].every((name) => named(name).length > 0),
    20_000,
    () => `these came: ${JSON.stringify(collector.spans)}`,
  )
  expect(named('POST /producer/produce')).toMatchObject([
    { attributes: { ...URL_ATTRIBUTES, 'url.scheme': 'https' } },
  ])
  expect(named('commit orders')).toMatchObject([{ traceId: TRACE, traceState: STATE }])
  expect(named('publish orders')).toMatchObject([{ attributes: { 'messaging.batch.message_count': 1 } }])
}, 90_000)

test('an unresponsive collector delays neither requests nor shutdown', async () => {
  const { cluster, collector } = await tracedCluster(
    { responds: false },
    { single: true, env: { OTEL_BSP_MAX_QUEUE_SIZE: '10' } },
  )
  const producer = await cluster.api.registerProducer('orders')
  const consumer = await cluster.api.registerConsumer('orders')
  const messages = Array.from({ length: 200 }, (_, i) => `m${i}`)
  for (const message of messages)
    await cluster.api.must('POST', '/producer/produce', {
      producer_id: producer,
      topic_name: 'orders',
      message,
    })
  const call = { consumer_id: consumer, topic_name: 'orders', max_messages: 1000 }
  const { count } = await cluster.api.must('POST', '/consumer/consume', call)
  expect(count).toBe(messages.length)
  expect(collector.requestCount).toBeGreaterThan(0)
  expect(await cluster.down()).toBe(0)
}, 90_000)
