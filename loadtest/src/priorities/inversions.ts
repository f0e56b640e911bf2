import { print } from '../output.js'
import type { Driver } from '../peers/client/driver.js'
import { Backlog } from './backlog.js'
import { FEW, MANY, titleOf } from './parts.js'

export async function measureInversions(
  driver: Driver,
  { jobs, partitions }: { readonly jobs: number; readonly partitions: readonly number[] },
): Promise<void> {
  print('Of all pairs of jobs with different priorities, the lower one started first in (50% at random):')
  for (const count of partitions)
    for (const distinctCount of [FEW, MANY]) {
      const queue = await driver.createQueue(`inversions-${count}-${distinctCount}`, count)
      const backlog = new Backlog(jobs, distinctCount)
      await backlog.publishTo(queue)
      await backlog.drain(queue)
      const percent = 100 * invertedShareOf(backlog.prioritiesInRunOrder(), distinctCount)
      print(`  ${percent.toFixed(3)}% with ${titleOf(distinctCount)}, partitions: ${count}`)
    }
}

/** @param priorities each from 1 to `priorityMax` */
function invertedShareOf(priorities: Int32Array, priorityMax: number): number {
  // A Fenwick tree counts the earlier jobs by priority.
  const tree = new Uint32Array(priorityMax + 1)
  const countUpTo = (priority: number): number => {
    let count = 0
    for (let i = priority; i > 0; i -= i & -i) count += tree[i]!
    return count
  }
  let inverted = 0
  let ordered = 0
  for (const [earlierCount, priority] of priorities.entries()) {
    inverted += countUpTo(priority - 1)
    ordered += earlierCount - countUpTo(priority)
    for (let i = priority; i <= priorityMax; i += i & -i) tree[i]!++
  }
  return inverted / (inverted + ordered)
}
