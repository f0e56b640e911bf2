import { readdirSync, readFileSync } from 'node:fs'

/** The length of the clock tick in which Linux reports CPU time. */
const TICK_MS = 10

/**
 * Returns the CPU time used by a process and its descendants, in milliseconds. Unlike throughput, it hardly depends on
 * other load on the machine.
 */
export function processorMs(root: number): number {
  const processes = new Map<number, { readonly parent: number; readonly ticks: number }>()
  for (const name of readdirSync('/proc')) {
    if (!/^\d+$/.test(name)) continue
    try {
      const stat = readFileSync(`/proc/${name}/stat`, 'utf8')
      // The command name in parentheses may contain any character, so split only what follows it.
      const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
      // Sum the user and system time of the process and of its exited children.
      const ticks = [11, 12, 13, 14].reduce((sum, at) => sum + Number(fields[at]), 0)
      processes.set(Number(name), { parent: Number(fields[1]), ticks })
    } catch {
      // The process has exited in the meantime.
    }
  }
  let ticks = 0
  for (const [pid, process] of processes) if (isBelow(root, pid, processes)) ticks += process.ticks
  return ticks * TICK_MS
}

function isBelow(
  root: number,
  pid: number,
  processes: ReadonlyMap<number, { readonly parent: number }>,
): boolean {
  for (let at: number | undefined = pid; at !== undefined && at > 0; at = processes.get(at)?.parent)
    if (at === root) return true
  return false
}
