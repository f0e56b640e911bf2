import type { OutgoingMessage, Sluice } from '@sluice/client'
import type { LeaseOrder } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import { startClientCluster } from '../client-cluster.js'
import { processorMs } from '../cpu-meter.js'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly jobs: number
  readonly order: LeaseOrder
}

const TOPIC = 'expiring'
const KEY_COUNT = 100
const GOAL_MS = 60_000
/** The run fails if the group finishes no job for this long. */
const STALL_MS = 120_000

export async function run(flags: Flags, { closers, interruptible }: RunContext): Promise<boolean> {
  const { sluice } = await startClientCluster(closers)
  return interruptible(measure(sluice, flags))
}

function* expiringJobs(count: number): Generator<OutgoingMessage> {
  for (let i = 0; i < count; i++)
    yield { value: String(i).padEnd(100), key: String(i % KEY_COUNT), expiresInMs: 1 }
}

async function measure(sluice: Sluice, { jobs, order }: Flags): Promise<boolean> {
  await sluice.publishAll(TOPIC, expiringJobs(jobs))
  await sluice.publish(TOPIC, 'fresh', { key: '0' })
  await delay(100)

  const [startedMs, startedCpuMs] = [performance.now(), processorMs(process.pid)]
  const cost = (): string =>
    `${((performance.now() - startedMs) / 1000).toFixed(1)} s (${((processorMs(process.pid) - startedCpuMs) / 1000).toFixed(1)} s of CPU time)`
  let freshMs = Infinity
  let lateCount = 0
  const stop = new AbortController()
  const options = { order, concurrency: 1, prefetch: false, rateLimit: 1, signal: stop.signal }
  const working = sluice.work(TOPIC, options, ({ text }) => {
    if (text !== 'fresh') lateCount++
    else {
      freshMs = performance.now() - startedMs
      print(`the fresh job started after ${cost()}, with ${jobs} expired jobs before it in ${order} order`)
    }
  })
  const finishing = awaitLetters(sluice, (count) => count >= jobs && freshMs < Infinity)
  await Promise.all([working, finishing.finally(() => stop.abort())])
  print(`the dead letters were stored after ${cost()}`)

  const faults = { startedLate: lateCount, ...(await checkLetters(sluice, jobs)) }
  print(`faults: ${JSON.stringify(faults)}`)
  reportGoal(freshMs <= GOAL_MS)
  return Object.values(faults).every((count) => count === 0)
}

async function awaitLetters(sluice: Sluice, isDone: (count: number) => boolean): Promise<void> {
  await sluice.createTopic(`${TOPIC}.dead`)
  for (let count = 0, changedMs = performance.now(); !isDone(count);) {
    if (performance.now() - changedMs > STALL_MS)
      throw new Error(`the group has stalled at ${count} dead letters`)
    await delay(250)
    const { end } = (await sluice.listOffsets(`${TOPIC}.dead`))[0]!
    if (end > count) [count, changedMs] = [end, performance.now()]
  }
}

async function checkLetters(sluice: Sluice, jobs: number): Promise<Record<'missing' | 'surplus', number>> {
  const { end } = (await sluice.listOffsets(`${TOPIC}.dead`))[0]!
  const found = new Uint8Array(jobs)
  for await (const { text, headers, offset } of sluice.subscribe(`${TOPIC}.dead`, { from: 'earliest' })) {
    const isRight =
      headers['dead-letter-error'] === 'expired' && headers['dead-letter-offset'] === text.trim()
    if (isRight) found[Number(text)] = 1
    if (offset === end - 1) break
  }
  const count = found.reduce((sum, one) => sum + one, 0)
  return { missing: jobs - count, surplus: end - count }
}
