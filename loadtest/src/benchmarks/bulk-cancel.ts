import type { Sluice } from '@sluice/client'
import { delay, invariant } from '@sluice/foundation'
import { startClientCluster } from '../client-cluster.js'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import { peakMbOf } from '../peak-memory.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'

interface Flags {
  readonly jobs: number
  readonly every: number
}

const TOPIC = 'cancelled'
const LATENCY_RATIO_MAX = 2
const PROBE_GAP_MS = 5
/** The same time passes before it, in which the brokers flush the jobs and warm up. */
const BASELINE_MS = sized(30_000, 200)
/** The share of the jobs that is cancelled before the leader is killed. An election would dominate the latency. */
const KILL_AT = 0.8

export async function run({ jobs, every }: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const { cluster, sluice } = await startClientCluster(closers)
  await sluice.createTopic(TOPIC, { partitions: 1 })
  await sluice.createTopic('other', { partitions: 3 })
  await sluice.request('POST', '/consumer/register', { topic: TOPIC, group: 'workers', ack: 'each' })
  await sluice.publishAll(TOPIC, jobsOf({ jobs, every }))
  await publishP99(sluice, AbortSignal.timeout(BASELINE_MS))
  const usualMs = await publishP99(sluice, AbortSignal.timeout(BASELINE_MS))

  const selectedCount = Math.floor(jobs / every)
  const killing = new AbortController()
  const probing = publishP99(sluice, killing.signal)
  let killed: Promise<void> | undefined
  const startedMs = performance.now()
  const { cancelled } = await sluice
    .cancelJobs(TOPIC, {
      ...(every === 1 ? { all: true } : { filter: { headers: { type: 'selected' } } }),
      signal,
      onProgress(progress) {
        if (progress.cancelled < KILL_AT * selectedCount || progress.cursor === undefined) return
        killing.abort()
        killed ??= probing.then(async () => cluster.kill(await cluster.leaderOf(`${TOPIC}.1`)))
      },
    })
    .finally(() => killing.abort())
  const seconds = (performance.now() - startedMs) / 1000
  invariant(killed !== undefined, 'the operation lasts until the leader is killed')
  await killed
  const duringMs = await probing
  const ran = await drain(sluice, signal)
  const brokers = cluster.processes().filter(({ kind }) => kind === 'broker')

  print(
    `Cancelled ${selectedCount} jobs in ${seconds.toFixed(1)} s, with a failover. The responses counted ${cancelled}.`,
  )
  print(`${ran.selected} cancelled jobs ran, and ${ran.kept} of the ${jobs - selectedCount} others.`)
  print(`The largest broker peaked at ${Math.max(...brokers.map(peakMbOf))} MB.`)
  print(
    `Another topic's publish p99 was ${duringMs.toFixed(1)} ms, ${(duringMs / usualMs).toFixed(2)} × the usual ${usualMs.toFixed(1)} ms. The goal is at most ${LATENCY_RATIO_MAX}.`,
  )
  reportGoal(duringMs <= LATENCY_RATIO_MAX * usualMs)
  return ran.selected === 0 && ran.kept >= jobs - selectedCount
}

function* jobsOf({ jobs, every }: Flags): Generator<{ value: string; headers: { type: string } }> {
  for (let n = 1; n <= jobs; n++)
    yield { value: String(n).padEnd(100), headers: { type: n % every === 0 ? 'selected' : 'kept' } }
}

/** It does not wait for a response before the next request, so a stall counts for every publish that it delays. */
async function publishP99(sluice: Sluice, until: AbortSignal): Promise<number> {
  const latencies: Promise<number>[] = []
  while (!until.aborted) {
    const startedMs = performance.now()
    latencies.push(
      sluice.publish('other', 'probe').then(
        () => performance.now() - startedMs,
        () => Infinity,
      ),
    )
    await delay(PROBE_GAP_MS)
  }
  return (await Promise.all(latencies)).sort((a, b) => a - b)[Math.floor(latencies.length * 0.99)]!
}

/** Runs every job before a new one, and counts them by type. */
async function drain(sluice: Sluice, signal: AbortSignal): Promise<Record<'selected' | 'kept', number>> {
  const ran = { selected: 0, kept: 0 }
  const drained = new AbortController()
  await sluice.publish(TOPIC, 'last')
  await sluice.work(
    TOPIC,
    { concurrency: 256, signal: AbortSignal.any([signal, drained.signal]) },
    ({ headers }) => {
      const type = headers['type']
      if (type === 'selected' || type === 'kept') ran[type]++
      else drained.abort()
    },
  )
  signal.throwIfAborted()
  return ran
}
