import { Sluice } from '@sluice/client'
import { LocalCluster } from '@sluice/e2e'
import { invariant } from '@sluice/foundation'
import { reportGoal } from '../goal.js'
import { print } from '../output.js'
import { peakMbOf } from '../peak-memory.js'
import type { RunContext } from '../runner.js'

const PEAK_MB_MAX = 350
const PUBLISHED_TOGETHER = 1000
const CHECKED_TOGETHER = 32
const CONCURRENCY = 256

interface Flags {
  readonly large: number
  readonly largeBytes: number
  readonly small: number
  readonly checked: number
}

interface Queue {
  readonly topic: string
  readonly count: number
  readonly resultOf: (n: number) => string
}

/** The number and the id of each job whose result is read back. */
type Sample = readonly (readonly [n: number, id: string])[]

export async function run(flags: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const queues: readonly Queue[] = [
    { topic: 'large', count: flags.large, resultOf: (n) => String(n).padEnd(flags.largeBytes, ' text') },
    { topic: 'small', count: flags.small, resultOf: (n) => `invoices/${n}.pdf` },
  ]
  const cluster = await LocalCluster.start({ brokers: 1, single: true })
  closers.add('the cluster', () => cluster.destroy())
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
  closers.add('a client', () => sluice.close({ timeoutMs: 0 }))
  const peaks: number[] = []
  const timed = async <T>(name: string, step: () => Promise<T>): Promise<T> => {
    const startedMs = performance.now()
    const result = await step()
    signal.throwIfAborted()
    peaks.push(peakMbOf({ pid: cluster.supervisorPid }))
    print(`${name}: ${((performance.now() - startedMs) / 1000).toFixed(1)} s, peak memory ${peaks.at(-1)} MB`)
    return result
  }
  const samples: Sample[] = []
  for (const queue of queues) {
    const { count, topic } = queue
    samples.push(
      await timed(`Publishing ${count} ${topic} jobs`, () => publish(sluice, queue, flags.checked, signal)),
    )
    await timed(`Storing ${count} ${topic} results`, () => work(sluice, queue, signal))
  }
  await timed('Restart', async () => {
    await cluster.down()
    await cluster.up()
  })
  for (const [i, queue] of queues.entries())
    await timed(`Reading ${samples[i]!.length} ${queue.topic} results`, () =>
      check(sluice, queue, samples[i]!),
    )
  const peakMb = Math.max(...peaks)
  print(
    `Every result that was read is intact. The process peaked at ${peakMb} MB, and the goal is under ${PEAK_MB_MAX}.`,
  )
  reportGoal(peakMb < PEAK_MB_MAX)
  return true
}

async function publish(
  sluice: Sluice,
  { topic, count }: Queue,
  checked: number,
  signal: AbortSignal,
): Promise<Sample> {
  const step = Math.ceil(count / checked)
  const sample: [number, string][] = []
  for (let first = 0; first < count && !signal.aborted; first += PUBLISHED_TOGETHER) {
    const numbers = Array.from({ length: Math.min(PUBLISHED_TOGETHER, count - first) }, (_, i) => first + i)
    const receipts = await Promise.all(numbers.map((n) => sluice.publish(topic, n)))
    for (const [i, n] of numbers.entries())
      if (n % step === 0 || n === count - 1) sample.push([n, sluice.job(receipts[i]!).id])
  }
  return sample
}

async function work(sluice: Sluice, { topic, count, resultOf }: Queue, signal: AbortSignal): Promise<void> {
  const drained = new AbortController()
  const isHandled = new Uint8Array(count)
  let left = count
  const options = {
    results: true,
    concurrency: CONCURRENCY,
    signal: AbortSignal.any([signal, drained.signal]),
  } as const
  await sluice.work(topic, options, (message) => {
    const n = message.json<number>()
    if (isHandled[n] === 0 && --left === 0) drained.abort()
    isHandled[n] = 1
    return resultOf(n)
  })
}

async function check(sluice: Sluice, { topic, resultOf }: Queue, sample: Sample): Promise<void> {
  for (let at = 0; at < sample.length; at += CHECKED_TOGETHER)
    await Promise.all(
      sample.slice(at, at + CHECKED_TOGETHER).map(async ([n, id]) => {
        const { state, result } = await sluice.job({ topic, id }).status()
        invariant(result === resultOf(n), `job ${id} has its result, but is ${state}`)
      }),
    )
}
