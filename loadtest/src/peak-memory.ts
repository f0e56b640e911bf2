import { readFileSync } from 'node:fs'

/** Returns a process's peak resident memory. It needs Linux. */
export function peakMbOf({ pid }: { readonly pid: number }): number {
  const kibibytes = Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])
  return Math.round((kibibytes * 1024) / 1e6)
}
