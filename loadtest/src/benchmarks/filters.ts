import type { Sluice, WorkOptions } from '@sluice/client'
import { invariant } from '@sluice/foundation'
import { medianRatio } from '../alternating-rounds.js'
import { startClientCluster } from '../client-cluster.js'
import { reportGoal } from '../goal.js'
import { print, progress } from '../output.js'
import { Payloads } from '../peers/client/payloads.js'
import { untilMachineIsIdle } from '../peers/idle-machine.js'
import type { RunContext } from '../runner.js'
import { sized } from '../smoke.js'

interface Flags {
  readonly rounds: number
  readonly order: NonNullable<WorkOptions['order']>
  readonly skipped: number
}

const MESSAGES = sized(60_000, 500)
const MESSAGE_BYTES = 1000
const KEYS = 1000
/** One in this many messages matches. Each has the lowest ratio that meets the goal. */
const GOALS = new Map([
  [1, 0.9],
  [2, 1],
  [100, 1],
])
const P99_RATIO_MAX = 2
const QUIET_PUBLISHES = sized(1000, 10)

export async function run(flags: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const { sluice } = await startClientCluster(closers)
  reportGoal(await compareWithHandler(sluice, flags, signal))
  reportGoal(await skipBacklog(sluice, flags.skipped, signal))
  return true
}

async function compareWithHandler(
  sluice: Sluice,
  { rounds, order }: Flags,
  signal: AbortSignal,
): Promise<boolean> {
  const payloads = new Payloads(MESSAGE_BYTES)
  const headersOf = (i: number): Record<string, string> =>
    Object.fromEntries(Array.from(GOALS.keys(), (step) => [`step-${step}`, String((i + 1) % step)]))
  await sluice.publishAll(
    'events',
    Array.from({ length: MESSAGES }, (_, i) => ({
      value: payloads.bodyOf(i),
      key: String(i % KEYS),
      headers: headersOf(i),
    })),
  )
  let groupCount = 0
  const drain = async (step: number, isFiltered: boolean): Promise<number> => {
    await untilMachineIsIdle(signal)
    const header = `step-${step}`
    const drained = new AbortController()
    const filter = isFiltered ? { headers: { [header]: '0' } } : undefined
    const options = { group: `group-${++groupCount}`, order, filter, concurrency: 64 }
    let left = MESSAGES / step
    const startedMs = performance.now()
    await sluice.work(
      'events',
      { ...options, signal: AbortSignal.any([signal, drained.signal]) },
      ({ headers }) => {
        if (headers[header] === '0' && --left === 0) drained.abort()
      },
    )
    signal.throwIfAborted()
    return (1000 * MESSAGES) / (performance.now() - startedMs)
  }
  let isMet = true
  for (const [step, ratioMin] of GOALS) {
    await drain(step, true)
    await drain(step, false)
    const ratio = await medianRatio(
      () => drain(step, true),
      () => drain(step, false),
      { rounds, unit: 'msg/s of the topic' },
    )
    print(
      `With 1 match in ${step}, a filter has ${ratio.toFixed(2)} × the throughput of a check in the handler. The goal is at least ${ratioMin}.`,
    )
    isMet &&= ratio >= ratioMin
  }
  return isMet
}

/** Measures another topic's publish latency while a group searches a backlog for its only match. */
async function skipBacklog(sluice: Sluice, count: number, signal: AbortSignal): Promise<boolean> {
  function* messages(): Generator<{ value: string; headers: Record<string, string> }> {
    for (let i = 0; i <= count; i++)
      yield { value: 'x'.repeat(100), headers: { type: i < count ? 'other' : 'wanted' } }
  }
  const p99While = async (continues: (publishCount: number) => boolean): Promise<number> => {
    const latencies: number[] = []
    while (continues(latencies.length)) {
      const startedMs = performance.now()
      await sluice.publish('quiet', 'x')
      latencies.push(performance.now() - startedMs)
    }
    return latencies.sort((a, b) => a - b)[Math.floor(latencies.length * 0.99)]!
  }
  progress(`Publishing ${count} messages that the filter rejects`)
  await sluice.createTopic('backlog', { partitions: 1, partitionsMax: 1 })
  await sluice.publishAll('backlog', messages())
  await untilMachineIsIdle(signal)
  await p99While((publishCount) => publishCount < QUIET_PUBLISHES)
  const usualMs = await p99While((publishCount) => publishCount < QUIET_PUBLISHES)
  const found = new AbortController()
  const stop = AbortSignal.any([signal, found.signal])
  const startedMs = performance.now()
  const [busyMs] = await Promise.all([
    p99While(() => !stop.aborted),
    sluice.work('backlog', { filter: { headers: { type: 'wanted' } }, signal: stop }, ({ offset }) => {
      invariant(offset === count, 'only the match is delivered')
      found.abort()
    }),
  ])
  const seconds = (performance.now() - startedMs) / 1000
  print(
    `The match after ${count} messages arrived in ${seconds.toFixed(1)} s. Another topic's publish p99 was ${busyMs.toFixed(1)} ms, and is usually ${usualMs.toFixed(1)} ms. The goal is at most ${P99_RATIO_MAX} ×.`,
  )
  return busyMs <= P99_RATIO_MAX * usualMs
}
