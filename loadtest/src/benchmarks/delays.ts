import type { Sluice } from '@sluice/client'
import { killDuringRelease, type LocalCluster } from '@sluice/e2e'
import { delay, median, quantile, SeededRandom } from '@sluice/foundation'
import { alternate, ratiosOf } from '../alternating-rounds.js'
import { startClientCluster } from '../client-cluster.js'
import { closedLoop } from '../closed-loop.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'
import { residentMb } from '../storage/cluster.js'

interface Flags {
  readonly waiting: number
  readonly released: number
}

const TOPIC = 'delayed'
const VALUE = 'x'.repeat(100)
const DAY_MS = 86_400_000
const DUE_PER_SECOND = 1000
const PAIRS = sized(9, 1)
const KILLS = sized(6, 2)
const SECONDS = sized({ warmUp: 20, pair: 3, lateness: 15 }, { warmUp: 0.1, pair: 0.2, lateness: 1 })
/** The time that PostgreSQL gets to vacuum and checkpoint a filled index before the samples start. */
const SETTLE_MS = sized(30_000, 0)

const random = new SeededRandom(1)
const brokersMb = (cluster: LocalCluster): number =>
  Math.max(...cluster.processes().flatMap(({ kind, pid }) => (kind === 'broker' ? [residentMb(pid)] : [])))

export async function run(
  { waiting, released }: Flags,
  { closers, interruptible }: RunContext,
): Promise<boolean> {
  const filled = await startClientCluster(closers)
  await interruptible(fill(filled.cluster, filled.sluice, waiting))
  const empty = await startClientCluster(closers)
  await interruptible(comparePublishing(filled.sluice, empty.sluice))
  await empty.stop()
  await interruptible(measureLateness(filled.cluster, filled.sluice))
  await filled.stop()

  const { cluster } = await startClientCluster(closers)
  const { waitingAtKills, ...faults } = await interruptible(
    killDuringRelease(cluster, { count: released, kills: KILLS }),
  )
  print(
    `release of ${released} messages, with leaders killed at ${waitingAtKills.join(', ')} waiting: ${JSON.stringify(faults)}`,
  )
  return !Object.values(faults).some((count) => count > 0)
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
  print(`${waiting} messages are waiting, published and indexed at ${rate.toFixed(0)} msg/s`)
  await delay(SETTLE_MS)
  print(`largest broker: ${brokersMb(cluster)} MB, and at most ${peakMb} MB while they were published`)
}

/** Alternates between the filled cluster and an empty one, because the speed of a machine drifts. */
async function comparePublishing(filled: Sluice, empty: Sluice): Promise<void> {
  const rateOf = async (sluice: Sluice, seconds: number): Promise<number> => {
    const loop = await closedLoop({ inFlight: 64, seconds }, () => sluice.publish('ordinary', VALUE))
    if (Object.keys(loop.failures).length > 0)
      throw new Error(`publishing failed: ${JSON.stringify(loop.failures)}`)
    return loop.calls / loop.seconds
  }
  for (const sluice of [filled, empty]) await rateOf(sluice, SECONDS.warmUp)
  const ratios = ratiosOf(
    ...(await alternate([filled, empty], { rounds: PAIRS }, (sluice) => rateOf(sluice, SECONDS.pair))),
  )
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`
  print(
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
  await latenessOf(sluice, SECONDS.lateness)
  const steady = await latenessOf(sluice, 2 * SECONDS.lateness)
  const [min, p50, p99, max] = [0, 0.5, 0.99, 1].map((share) => quantile(steady, share).toFixed(0))
  print(
    `due time to handler at ${DUE_PER_SECOND} msg/s: min ${min} ms, p50 ${p50} ms, p99 ${p99} ms, max ${max} ms`,
  )
  print(`largest broker after these loads: ${brokersMb(cluster)} MB`)
  const failover = await latenessOf(sluice, SECONDS.lateness, async () =>
    cluster.kill(await cluster.leaderOf(`${TOPIC}:scheduled.1`)),
  )
  print(
    `highest lateness when the leader is killed, including the election: ${quantile(failover, 1).toFixed(0)} ms`,
  )
}
