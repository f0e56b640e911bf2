import type { Closers } from '@sluice/foundation'
import { startContender } from '../peers/contender.js'
import { untilMachineIsIdle } from '../peers/idle-machine.js'
import type { System } from '../peers/system.js'
import { WORKERS } from '../peers/workloads.js'

const SECONDS = 2

/**
 * Starts a system and its client library, and warms them up.
 * @returns a function that measures the throughput of handlers that return at once, in msg/s
 */
export async function startInstantJobs(
  system: System,
  closers: Closers,
  signal: AbortSignal,
): Promise<() => Promise<number>> {
  const contender = await startContender(system, closers, signal)
  const measure = async (): Promise<number> => {
    await untilMachineIsIdle(signal)
    return (await contender.measure(WORKERS, SECONDS)).messagesPerSecond!
  }
  await measure()
  return measure
}
