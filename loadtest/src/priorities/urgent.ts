import { until } from '@sluice/e2e'
import { delay, median } from '@sluice/foundation'
import type { ClientCluster } from '../client-cluster.js'
import { print } from '../output.js'
import type { Driver } from '../peers/client/driver.js'
import { Backlog, STALL_MS } from './backlog.js'
import { MANY, titleOf } from './parts.js'
import { sized } from '../smoke.js'

const LATENCY_MS_MAX = 500
const WORKERS = 2
const CONCURRENCY = 8
const JOB_MS = 20
const SAMPLES = sized(10, 2)
const PAUSE_MS = 200
const URGENT = 'urgent'

/** Publishes urgent jobs while every handler is busy, the last of them as the partition's leader is killed. */
export async function measureUrgent(
  { cluster, sluice }: ClientCluster,
  driver: Driver,
  { jobs, distinctCount }: { readonly jobs: number; readonly distinctCount: number },
): Promise<boolean> {
  const topic = `urgent-${distinctCount}`
  const queue = await driver.createQueue(topic, 1)
  const backlog = new Backlog(jobs, distinctCount)
  await backlog.publishTo(queue)
  print(`Behind ${jobs} jobs with ${titleOf(distinctCount)}:`)

  const starts: number[] = []
  const sample = async (): Promise<Record<'sinceSentMs' | 'sinceStoredMs', number>> => {
    const [number, sentAt] = [starts.length, performance.now()]
    await sluice.publish(topic, URGENT, { priority: MANY + 1 })
    const storedAt = performance.now()
    await until(
      () => starts.length > number,
      STALL_MS,
      () => 'an urgent job has not started',
    )
    return { sinceSentMs: starts[number]! - sentAt, sinceStoredMs: Math.max(0, starts[number]! - storedAt) }
  }
  const measure = async (): Promise<boolean> => {
    const joinedAt = performance.now()
    await until(
      () => backlog.runCount > 0,
      STALL_MS,
      () => 'no job has started',
    )
    print(`  a new group starts its first job within ${(performance.now() - joinedAt).toFixed(0)} ms`)
    const latencies: number[] = []
    while (latencies.length < SAMPLES) {
      await delay(PAUSE_MS)
      latencies.push((await sample()).sinceSentMs)
    }
    print(
      `  an urgent job starts after ${median(latencies).toFixed(0)} ms (p50), and ${Math.max(...latencies).toFixed(0)} ms at most`,
    )
    cluster.kill(await cluster.leaderOf(`${topic}.1`))
    const { sinceSentMs, sinceStoredMs } = await sample()
    print(
      `  in a failover, it starts ${sinceStoredMs.toFixed(0)} ms after the new leader has acknowledged it, and ${sinceSentMs.toFixed(0)} ms after the kill`,
    )
    if (backlog.runCount >= jobs)
      throw new Error('the workers finished the backlog too early; raise --backlog')
    return Math.max(...latencies, sinceStoredMs) <= LATENCY_MS_MAX
  }

  const stop = new AbortController()
  const workers = Array.from({ length: WORKERS }, () =>
    sluice.work(topic, { concurrency: CONCURRENCY, signal: stop.signal }, async ({ text }) => {
      if (text === URGENT) starts.push(performance.now())
      else backlog.handle(text)
      await delay(JOB_MS)
    }),
  )
  const [isMet] = await Promise.all([measure().finally(() => stop.abort()), ...workers])
  await backlog.drain(queue)
  if (starts.length !== SAMPLES + 1) throw new Error(`${SAMPLES + 1} urgent jobs ran ${starts.length} times`)
  print(`  The goal is at most ${LATENCY_MS_MAX} ms, without the election.`)
  return isMet
}
