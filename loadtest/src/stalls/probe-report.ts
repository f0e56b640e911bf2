import { readFileSync } from 'node:fs'
import path from 'node:path'

export const PROFILED_TURN_MS = 50
export const PROBE_DIRECTORY = 'STALL_PROBE_DIRECTORY'
export const PROBE_PROFILES = 'STALL_PROBE_PROFILES'

/** What a process has done since its previous report. Times are the main thread's CPU time. */
export interface ProbeReport {
  readonly cpuMs: number
  readonly turnCount: number
  readonly longestTurnMs: number
  /** With profiling, the call stacks in which the turns beyond `PROFILED_TURN_MS` spent the most time. */
  readonly hottest: readonly string[]
}

export function probeSocket(directory: string, pid: number): string {
  return path.join(directory, `${pid}.sock`)
}

/** The CPU time of a process's main thread. While the thread runs, it advances only at the kernel's ticks. */
export function mainThreadCpuMs(pid: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1')) / 1e6
}

/** The time that a process's main thread has run or waited for a core. */
export function mainThreadRunnableMs(pid: number): number {
  const [runNs, waitNs] = readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ')
  return (Number(runNs) + Number(waitNs)) / 1e6
}
