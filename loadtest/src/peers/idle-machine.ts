import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { sized } from '../smoke.js'

const WINDOW_MS = 200
const WINDOWS_MAX = sized(10, 0)
const IDLE_SHARE_MIN = 0.75

/**
 * Waits for the background work of the previous workload to end, such as a flush or a compaction.
 * @returns false if the CPUs are still busy after two seconds
 */
export async function untilMachineIsIdle(signal: AbortSignal): Promise<boolean> {
  for (let window = 0; window < WINDOWS_MAX; window++) {
    const before = cpuTimes()
    await sleep(WINDOW_MS, undefined, { signal })
    const after = cpuTimes()
    if (after.idle - before.idle >= IDLE_SHARE_MIN * (after.total - before.total)) return true
  }
  return false
}

function cpuTimes(): { idle: number; total: number } {
  const sum = { idle: 0, total: 0 }
  for (const { times } of cpus()) {
    sum.idle += times.idle
    sum.total += times.idle + times.user + times.nice + times.sys + times.irq
  }
  return sum
}
