import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { nextTurn, SeededRandom } from '@sluice/foundation'
import { encodeLease, PartitionState } from '@sluice/partition'
import { print } from '../output.js'
import { FEW, MANY, titleOf } from './parts.js'

const JOB_BYTES_MAX = 32
const JOBS_PER_ENTRY = 1024
const WARM_UP_JOBS = 100_000
const CONSUMER_ID = 1

/** Measures the state that each replica holds for one group. */
export async function measureMemory(sizes: readonly number[]): Promise<boolean> {
  let isMet = true
  await bytesPerJob(WARM_UP_JOBS, FEW)
  for (const distinctCount of [FEW, MANY])
    for (const jobs of sizes) {
      const bytes = await bytesPerJob(jobs, distinctCount)
      print(`${jobs} waiting jobs with ${titleOf(distinctCount)}: ${bytes.toFixed(1)} bytes each`)
      if (distinctCount === FEW) isMet &&= bytes <= JOB_BYTES_MAX
    }
  print(`The goal is at most ${JOB_BYTES_MAX} bytes with ${titleOf(FEW)}.`)
  return isMet
}

async function bytesPerJob(jobs: number, distinctCount: number): Promise<number> {
  const random = new SeededRandom(jobs)
  const state = new PartitionState()
  const before = await liveBytes()
  for (let from = 0; from < jobs; from += JOBS_PER_ENTRY) {
    const to = Math.min(jobs, from + JOBS_PER_ENTRY)
    const offsets = Array.from({ length: to - from }, (_, i) => from + i)
    const priorities = offsets.map(() => 1 + random.below(distinctCount))
    const entry = encodeLease({
      kind: 'prioritise',
      consumerId: CONSUMER_ID,
      from,
      to,
      offsets,
      priorities,
      knownFrom: 0,
    })
    state.apply(state.appliedIndex + 1, 1, entry)
    state.drain({ groupId: 1, topic: 'memory', number: 1 })
  }
  const after = await liveBytes()
  if (state.cursorRow(CONSUMER_ID)?.cursor !== jobs || state.countUnread(CONSUMER_ID, jobs) !== jobs)
    throw new Error(`the group has not filed all ${jobs} jobs`)
  return (after - before) / jobs
}

async function liveBytes(): Promise<number> {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  // Array buffers are freed after the collection that finds them.
  for (let i = 0; i < 3; i++) {
    await nextTurn()
    collect()
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}
