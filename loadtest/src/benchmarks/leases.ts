import type { Sluice } from '@sluice/client'
import { delay, median, quantile } from '@sluice/foundation'
import { startClientCluster } from '../client-cluster.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'

interface Flags {
  readonly messages: number
  readonly backingOff: number
}

const KEYS = 5
const LEASE_SAMPLES = sized(3000, 10)
const SAMPLE_MS = sized(20_000, 300)
/** Just enough messages to keep a worker busy for one sample. This separates the worker's load from the backlog's cost. */
const SMALL_BACKLOG = sized(20_000, 100)
/** The time that brokers get to flush a filled topic to PostgreSQL before a sample starts. */
const SETTLE_MS = sized(3000, 0)
const VALUE = 'x'.repeat(100)

export async function run(
  { messages, backingOff }: Flags,
  { closers, interruptible }: RunContext,
): Promise<boolean> {
  const { sluice } = await startClientCluster(closers)
  await interruptible(measureKeys(sluice, messages))
  await interruptible(measureBackoff(sluice, backingOff))
  return true
}

async function fill(
  sluice: Sluice,
  topic: string,
  count: number,
  keyOf: (i: number) => string | undefined,
): Promise<void> {
  await sluice.createTopic(topic, { partitions: 1, partitionsMax: 1 })
  await sluice.publishAll(
    topic,
    Array.from({ length: count }, (_, i) => ({ value: VALUE, key: keyOf(i) })),
  )
}

/** Publishes to another topic every 10 ms. @returns the p99 of the latency in milliseconds */
async function publishP99(sluice: Sluice): Promise<number> {
  const latencies: number[] = []
  for (const end = performance.now() + SAMPLE_MS; performance.now() < end;) {
    await delay(10)
    const started = performance.now()
    await sluice.publish('other', VALUE)
    latencies.push(performance.now() - started)
  }
  return quantile(latencies, 0.99)
}

/** Runs a worker in key order on a new topic while it samples the publish latency on another topic. */
async function besideWorker(
  sluice: Sluice,
  topic: string,
  count: number,
): Promise<{ p99: number; summary: string }> {
  await fill(sluice, topic, count, (i) => `key-${i % KEYS}`)
  await delay(SETTLE_MS)
  const stop = new AbortController()
  const started = performance.now()
  let firstMs: number | undefined
  let handled = 0
  const working = sluice.work(topic, { order: 'key', concurrency: 16, signal: stop.signal }, () => {
    firstMs ??= performance.now() - started
    handled++
  })
  const p99 = await publishP99(sluice)
  stop.abort()
  await working
  const rate = ((handled * 1000) / SAMPLE_MS).toFixed(0)
  return {
    p99,
    summary: `${count} messages over ${KEYS} keys (the first after ${firstMs?.toFixed(0)} ms, then ${rate} msg/s)`,
  }
}

async function measureKeys(sluice: Sluice, count: number): Promise<void> {
  await sluice.createTopic('other', { partitions: 3 })
  // Lets the JIT compiler finish with both the publish path and the delivery path.
  for (const topic of ['warm-up-1', 'warm-up-2']) await besideWorker(sluice, topic, SMALL_BACKLOG)
  const idle = await publishP99(sluice)
  print(`publish p99 on another topic: ${idle.toFixed(1)} ms on an idle cluster`)
  for (const [topic, messages] of Object.entries({ small: SMALL_BACKLOG, large: count })) {
    const { p99, summary } = await besideWorker(sluice, topic, messages)
    print(`  ${p99.toFixed(1)} ms (${(p99 / idle).toFixed(2)} ×) beside a worker on ${summary}`)
  }
}

async function measureBackoff(sluice: Sluice, count: number): Promise<void> {
  await fill(sluice, 'retried', 2 * count + 10_000, () => undefined)
  const [none, many] = [await register(sluice), await register(sluice)]
  // Acknowledge every other message, so that each message that backs off needs its own lease.
  for (let nacked = 0; nacked < count;) {
    const ids = await lease(sluice, many, 1000)
    const odd = ids.filter((_id, i) => i % 2 === 1)
    await sluice.request('POST', '/consumer/nack', {
      ...many,
      ack_ids: odd,
      delay_ms: 3_600_000,
      error: 'the service is down',
    })
    await sluice.request('POST', '/consumer/ack', { ...many, ack_ids: ids.filter((_id, i) => i % 2 === 0) })
    nacked += odd.length
  }
  const samples = new Map<object, number[]>([
    [none, []],
    [many, []],
  ])
  for (let round = 0; round < LEASE_SAMPLES; round++)
    for (const [consumer, latencies] of samples) {
      const started = performance.now()
      await sluice.request('POST', '/consumer/ack', {
        ...consumer,
        ack_ids: await lease(sluice, consumer, 1),
      })
      latencies.push(performance.now() - started)
    }
  const [without, beside] = [median(samples.get(none)!), median(samples.get(many)!)]
  print(
    `lease and ack, p50: ${without.toFixed(2)} ms normally, ${beside.toFixed(2)} ms with ${count} messages backing off (${(beside / without).toFixed(2)} ×)`,
  )
}

async function register(sluice: Sluice): Promise<object> {
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic_name: 'retried',
    ack: 'each',
  })
  return { consumer_id, topic_name: 'retried' }
}

async function lease(sluice: Sluice, consumer: object, count: number): Promise<readonly string[]> {
  const { messages } = await sluice.request('POST', '/consumer/consume', { ...consumer, max_messages: count })
  return (messages as readonly { readonly ack_id: string }[]).map(({ ack_id }) => ack_id)
}
