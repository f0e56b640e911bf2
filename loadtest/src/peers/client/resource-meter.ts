import { existsSync } from 'node:fs'
import { type NamedProcess, processorMsByName } from '../../cpu-meter.js'
import { peakMbOf } from '../../peak-memory.js'
import { BROKERS, CLIENT } from '../system.js'

export interface ResourceUse {
  /** CPU time by process name. */
  readonly cpuMs?: Readonly<Record<string, number>>
  /** The peak resident memory of the largest broker since it started. */
  readonly brokerPeakMb?: number
}

/** Starts metering the servers and this process, and returns a function that reads the meter. It needs Linux. */
export function startResourceMeter(servers: readonly NamedProcess[]): () => ResourceUse {
  if (servers.length === 0 || !existsSync('/proc/self/stat')) return () => ({})
  const processes = [{ name: CLIENT, pid: process.pid }, ...servers]
  const before = processorMsByName(processes)
  return () => {
    const used = [...processorMsByName(processes)].map(
      ([name, ms]) => [name, ms - before.get(name)!] as const,
    )
    return {
      cpuMs: Object.fromEntries(used),
      brokerPeakMb: Math.max(0, ...servers.filter(({ name }) => name === BROKERS).map(peakMbOf)),
    }
  }
}
