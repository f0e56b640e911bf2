/** Measures what a large number of waiting messages costs, and how late messages are released, on clusters of three brokers. */
import { parseArgs } from 'node:util'
import { Sluice } from '@sluice/client'
import { killDuringRelease, LocalCluster } from '@sluice/e2e'
import { delay, median, quantile, SeededRandom } from '@sluice/foundation'
import { closedLoop } from './closed-loop.js'
import { residentMb } from './storage/cluster.js'

const { values } = parseArgs({
  options: {
    waiting: { type: 'string', default: '10000000' },
    released: { type: 'string', default: '1000000' },
  },
})
const TOPIC = 'delayed'
const VALUE = 'x'.repeat(100)
const DAY_MS = 86_400_000
const DUE_PER_SECOND = 1000
const PAIRS = 9
/** The time that PostgreSQL gets to vacuum and checkpoint a filled index before the samples start. */
const SETTLE_MS = 30_000

const random = new SeededRandom(1)
const say = (line: string): boolean => process.stdout.write(`${line}\n`)
const brokersMb = (cluster: LocalCluster): number =>
  Math.max(...cluster.processes().flatMap(({ kind, pid }) => (kind === 'broker' ? [residentMb(pid)] : [])))

async function withCluster(run: (cluster: LocalCluster, sluice: Sluice) => Promise<void>): Promise<void> {
  const cluster = await LocalCluster.start()
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  try {
    await run(cluster, sluice)
  } finally {
    await sluice.close()
    await cluster.destroy()
  }
}

/** Publishes messages that are due in random order, between 1 and 31 days from now. */
async function fill(cluster: LocalCluster, sluice: Sluice, count: number): Promise<void> {
  function* messages(): Generator<{ value: string; delayMs: number }> {
    for (let i = 0; i < count; i++)
      yield { value: VALUE, delayMs: Math.round(DAY_MS * (1 + 30 * random.next())) }
  }
  let peakMb = 0
  const sampler = setInterval(() => (peakMb = Math.max(peakMb, brokersMb(cluster))), 1000)
  const started = performance.now()
  await sluice.publishAll(TOPIC, messages()).finally(() => clearInterval(sampler))
  const waiting = Number((await sluice.request('GET', `/topics/${TOPIC}/scheduled?limit=1`))['count'])
  const rate = (count * 1000) / (performance.now() - started)
  say(`${waiting} messages are waiting, published and indexed at ${rate.toFixed(0)} msg/s`)
  await delay(SETTLE_MS)
  say(`largest broker: ${brokersMb(cluster)} MB, and at most ${peakMb} MB while they were published`)
}

/** Alternates between the filled cluster and an empty one, because the speed of a machine drifts. */
async function comparePublishing(filled: Sluice, empty: Sluice): Promise<void> {
  const rateOf = async (sluice: Sluice, seconds: number): Promise<number> => {
    const loop = await closedLoop({ inFlight: 64, seconds }, () => sluice.publish('ordinary', VALUE))
    if (Object.keys(loop.failures).length > 0)
      throw new Error(`publishing failed: ${JSON.stringify(loop.failures)}`)
    return loop.calls / loop.seconds
  }
  for (const sluice of [filled, empty]) await rateOf(sluice, 20)
  const ratios: number[] = []
  for (let pair = 0; pair < PAIRS; pair++) ratios.push((await rateOf(filled, 3)) / (await rateOf(empty, 3)))
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`
  say(
    `ordinary publishing, 64 in flight: ${median(ratios).toFixed(2)} × an empty cluster (${PAIRS} pairs, ${range})`,
  )
}

/**
 * Makes messages due at a steady rate, and calls `meanwhile` when a third of them is due.
 * @returns how many milliseconds after its due time each message reached a worker
 */
async function latenessOf(
  sluice: Sluice,
  seconds: number,
  meanwhile?: () => Promise<void>,
): Promise<readonly number[]> {
  const count = seconds * DUE_PER_SECOND
  const start = Date.now() + 2000 + count / 5
  const lateness = new Map<number, number>()
  const stop = new AbortController()
  const working = sluice.work(TOPIC, { concurrency: 64, signal: stop.signal }, (message) => {
    const dueAt = Number(message.text.slice(VALUE.length))
    if (!lateness.has(dueAt)) lateness.set(dueAt, Date.now() - dueAt)
    if (lateness.size === count) stop.abort()
  })
  const dueTimes = Array.from({ length: count }, (_, i) => start + (i * 1000) / DUE_PER_SECOND)
  await sluice.publishAll(
    TOPIC,
    dueTimes.map((deliverAt) => ({ value: `${VALUE}${deliverAt}`, deliverAt })),
  )
  await delay(start + (seconds * 1000) / 3 - Date.now())
  await Promise.all([working, meanwhile?.()])
  const samples = [...lateness.values()]
  if (samples.some((ms) => ms < 0)) throw new Error('a message was delivered early')
  return samples
}

async function measureLateness(cluster: LocalCluster, sluice: Sluice): Promise<void> {
  await latenessOf(sluice, 15)
  const steady = await latenessOf(sluice, 30)
  const [min, p50, p99, max] = [0, 0.5, 0.99, 1].map((share) => quantile(steady, share).toFixed(0))
  say(
    `due time to handler at ${DUE_PER_SECOND} msg/s: min ${min} ms, p50 ${p50} ms, p99 ${p99} ms, max ${max} ms`,
  )
  say(`largest broker after these loads: ${brokersMb(cluster)} MB`)
  const failover = await latenessOf(sluice, 15, async () =>
    cluster.kill(await cluster.leaderOf(`${TOPIC}:scheduled.1`)),
  )
  say(
    `highest lateness when the leader is killed, including the election: ${quantile(failover, 1).toFixed(0)} ms`,
  )
}

await withCluster(async (cluster, sluice) => {
  await fill(cluster, sluice, Number(values.waiting))
  await withCluster((_cluster, empty) => comparePublishing(sluice, empty))
  await measureLateness(cluster, sluice)
})
await withCluster(async (cluster) => {
  const { waitingAtKills, ...faults } = await killDuringRelease(cluster, {
    count: Number(values.released),
    kills: 6,
  })
  say(
    `release of ${values.released} messages, with leaders killed at ${waitingAtKills.join(', ')} waiting: ${JSON.stringify(faults)}`,
  )
  if (Object.values(faults).some((count) => count > 0)) process.exitCode = 1
})
