import { readdirSync, readFileSync } from 'node:fs'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { sized } from './smoke.js'

export const IDLE_QUEUE_COUNT = sized(100, 2)
/** Longer than a worker's first long poll. */
const SETTLE_MS = sized(25_000, 0)
/** A multiple of the workers' long poll. */
const SAMPLE_MS = sized(40_000, 100)

export interface IdleCost {
  readonly corePercent: number
  /** Voluntary context switches, summed over all threads. */
  readonly wakeUpsPerSecond: number
}

interface ThreadUsage {
  readonly cpuNs: number
  readonly wakeUps: number
}

/** Measures an empty installation, and then the same one with idle queues that each have a worker. The client does not count. */
export async function idleCosts(
  { pid, url }: { readonly pid: number; readonly url: string },
  signal: AbortSignal,
): Promise<Readonly<Record<'empty' | 'withQueues', IdleCost>>> {
  const empty = await measure(pid, signal)
  const sluice = new Sluice(url)
  try {
    const workers = []
    for (let index = 0; index < IDLE_QUEUE_COUNT; index++) {
      await sluice.queue(`idle-${index}`).create()
      workers.push(sluice.work(`idle-${index}`, () => undefined))
    }
    const failure = Promise.race(workers).then(() => Promise.reject(new Error('an idle worker has ended')))
    return { empty, withQueues: await Promise.race([measure(pid, signal), failure]) }
  } finally {
    await sluice.close()
  }
}

async function measure(pid: number, signal: AbortSignal): Promise<IdleCost> {
  await delay(SETTLE_MS, signal)
  const before = new Map(threadsOf(String(pid)))
  await delay(SAMPLE_MS, signal)
  let [cpuNs, wakeUps] = [0, 0]
  for (const [id, usage] of threadsOf(String(pid))) {
    cpuNs += usage.cpuNs - (before.get(id)?.cpuNs ?? 0)
    wakeUps += usage.wakeUps - (before.get(id)?.wakeUps ?? 0)
  }
  return { corePercent: cpuNs / SAMPLE_MS / 1e4, wakeUpsPerSecond: (wakeUps * 1000) / SAMPLE_MS }
}

/** Yields the threads of a process and its descendants, by id. */
function* threadsOf(pid: string): Generator<[string, ThreadUsage]> {
  try {
    for (const id of readdirSync(`/proc/${pid}/task`)) {
      const read = (file: string): string => readFileSync(`/proc/${pid}/task/${id}/${file}`, 'utf8')
      const wakeUps = Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(read('status'))![1])
      yield [id, { cpuNs: Number.parseInt(read('schedstat')), wakeUps }]
      for (const child of read('children').match(/\d+/g) ?? []) yield* threadsOf(child)
    }
  } catch (error) {
    // The process may have exited in the meantime.
    if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
  }
}
