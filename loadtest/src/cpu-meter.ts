import { readdirSync, readFileSync } from 'node:fs'

/** The length of the clock tick in which Linux reports CPU time. */
const TICK_MS = 10

export interface NamedProcess {
  readonly name: string
  readonly pid: number
}

/**
 * Returns the CPU time used by a process and its descendants, in milliseconds. Unlike throughput, it hardly depends on
 * other load on the machine.
 */
export function processorMs(root: number): number {
  return processorMsByName([{ name: 'root', pid: root }]).get('root')!
}

/** Sums CPU time by name. A process that is not listed counts towards its nearest listed ancestor. */
export function processorMsByName(roots: readonly NamedProcess[]): Map<string, number> {
  const processes = readProcesses()
  const names = new Map(roots.map(({ pid, name }) => [pid, name]))
  const sums = new Map(roots.map(({ name }) => [name, 0]))
  for (const [pid, { ticks }] of processes) {
    let at = pid
    while (at > 0 && !names.has(at)) at = processes.get(at)?.parent ?? 0
    const name = at > 0 ? names.get(at) : undefined
    if (name !== undefined) sums.set(name, sums.get(name)! + ticks * TICK_MS)
  }
  return sums
}

function readProcesses(): Map<number, { readonly parent: number; readonly ticks: number }> {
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
  return processes
}
