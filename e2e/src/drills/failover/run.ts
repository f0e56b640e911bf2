import { Sluice } from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'
import type { Cluster, ClusterProcess } from '../../harness/cluster.js'

export interface FailoverPlan {
  readonly queues: number
  /** Per queue. */
  readonly partitions: number
  readonly fault: 'kill' | 'pause'
}

/** What differs between real and simulated processes. */
export interface FailoverRig {
  readonly cluster: Cluster
  /** Keeps a broker paused until `action` has finished. */
  whilePaused(broker: ClusterProcess, action: () => Promise<void>): Promise<void>
  /** Returns the work of these processes during `action`, by kind. */
  measure(processes: readonly ClusterProcess[], action: () => Promise<void>): Promise<Map<string, number>>
}

export interface FailoverRun {
  /** From the fault to the first run of each job that ran, in ascending order. */
  readonly ranAfterMs: readonly number[]
  /** A job runs again if its ack is lost. */
  readonly redeliveredCount: number
  /** The client's failed attempts, by error code. */
  readonly retries: ReadonlyMap<string, number>
  readonly work: ReadonlyMap<string, number>
  readonly faults: readonly string[]
}

/** The number of queues that are set up at a time. */
const SETUP_WIDTH = 250
/** Long enough for the Raft groups to quiesce. */
const SETTLE_MS = 5000
const LIMIT_MS = 65_000
const POLL_MS = 50

/** Gives each queue a waiting worker, fails one broker, and at once publishes one job to each queue. */
export async function runFailover(rig: FailoverRig, plan: FailoverPlan): Promise<FailoverRun> {
  const { cluster } = rig
  const names = Array.from({ length: plan.queues }, (_, i) => `queue-${i}`)
  const retries = new Map<string, number>()
  const ranAt = new Map<string, number>()
  const faults: string[] = []
  let runCount = 0
  const onRetry = ({ code }: { readonly code: string }): unknown =>
    retries.set(code, (retries.get(code) ?? 0) + 1)
  const sluice = new Sluice(`http://127.0.0.1:${cluster.port}`, { onRetry })
  const startWorker = async (name: string): Promise<void> => {
    const { promise: isWorking, resolve, reject } = Promise.withResolvers<undefined>()
    const working = sluice.work(name, { group: 'workers' }, ({ text }) => {
      if (text === 'first') resolve(undefined)
      else if (text !== name) faults.push(`${name} received the job "${text}"`)
      else {
        runCount++
        ranAt.getOrInsert(name, performance.now())
      }
    })
    working.catch((error: unknown) => {
      faults.push(`the worker of ${name} ended: ${messageOf(error)}`)
      reject(error)
    })
    await Promise.all([sluice.publish(name, 'first'), isWorking])
  }
  try {
    await forEach(names, (name) => sluice.createTopic(name, { partitions: plan.partitions }))
    await forEach(names, startWorker)
    await delay(SETTLE_MS)
    retries.clear()
    const victim = cluster.process('broker')
    let failedAt = 0
    const publishAll = async (): Promise<void> => {
      failedAt = performance.now()
      const publishes = names.map((name) =>
        sluice
          .publish(name, name)
          .catch((error: unknown) => faults.push(`the publish to ${name} failed: ${messageOf(error)}`)),
      )
      while (ranAt.size < names.length && performance.now() - failedAt < LIMIT_MS) await delay(POLL_MS)
      await Promise.all(publishes)
    }
    const others = cluster.processes().filter(({ name, port }) => name !== victim.name && port !== 0)
    const work = await rig.measure(others, () =>
      plan.fault === 'kill' ? cluster.whileDown(victim, publishAll) : rig.whilePaused(victim, publishAll),
    )
    const missing = names.filter((name) => !ranAt.has(name))
    if (missing.length > 0)
      faults.unshift(`${missing.length} jobs did not run, such as that of ${missing[0]!}`)
    return {
      ranAfterMs: Array.from(ranAt.values(), (at) => at - failedAt),
      redeliveredCount: runCount - ranAt.size,
      retries: new Map(retries),
      work,
      faults: [...faults],
    }
  } finally {
    await sluice.close({ timeoutMs: 0 })
  }
}

async function forEach(names: readonly string[], action: (name: string) => Promise<unknown>): Promise<void> {
  const remaining = names.values()
  await Promise.all(
    Array.from({ length: SETUP_WIDTH }, async () => {
      for (const name of remaining) await action(name)
    }),
  )
}
