import type { ClientCluster } from '../client-cluster.js'
import { processorMs } from '../cpu-meter.js'
import { print } from '../output.js'
import type { Driver } from '../peers/client/driver.js'
import { Backlog } from './backlog.js'
import { MANY, titleOf } from './parts.js'

const GROWTH_MAX = 2.5
const FACTOR = 10

/** Compares the cluster's CPU time for the first jobs of a backlog, and for as many of one that is ten times as large. */
export async function measureGrowth(
  { cluster, sluice }: ClientCluster,
  driver: Driver,
  jobs: number,
): Promise<boolean> {
  const measure = async (topic: string, backlogJobs: number): Promise<number> => {
    const queue = await driver.createQueue(topic, 1)
    // A group that exists files the jobs while they are published.
    await sluice.queue(topic).create()
    const backlog = new Backlog(backlogJobs, MANY)
    await backlog.publishTo(queue)
    const before = processorMs(cluster.supervisorPid)
    let usedMs = 0
    await backlog.drain(queue, () => {
      if (backlog.runCount === jobs) usedMs = processorMs(cluster.supervisorPid) - before
    })
    return (1000 * usedMs) / jobs
  }
  await measure('growth-warm-up', jobs)
  const small = await measure('growth-small', jobs)
  const large = await measure('growth-large', FACTOR * jobs)
  print(
    `With ${titleOf(MANY)}, a job takes the cluster ${small.toFixed(0)} µs of CPU time in a backlog of ${jobs}, and ${large.toFixed(0)} µs in one of ${FACTOR * jobs}. That is ${(large / small).toFixed(2)} ×, and the goal is at most ${GROWTH_MAX}.`,
  )
  return large <= GROWTH_MAX * small
}
