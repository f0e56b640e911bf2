import { closeSync, openSync, readSync } from 'node:fs'

export interface CpuClock {
  readMs(): number
  close(): void
}

/** Returns `undefined` if only the process's CPU time is known, which includes its thread pool, compilers and collectors. */
export function openThreadCpu(): CpuClock | undefined {
  return openSchedstat() ?? openThreadCpuUsage()
}

function openSchedstat(): CpuClock | undefined {
  try {
    const file = openSync('/proc/thread-self/schedstat', 'r')
    const bytes = Buffer.alloc(64)
    const readMs = (): number =>
      parseFloat(bytes.toString('latin1', 0, readSync(file, bytes, 0, 64, 0))) / 1e6
    // A kernel without scheduler statistics reports zeros.
    if (readMs() > 0) return { readMs, close: () => closeSync(file) }
    closeSync(file)
  } catch {
    // Other systems have no such file.
  }
  return undefined
}

function openThreadCpuUsage(): CpuClock | undefined {
  const readMs = (): number => {
    const { user, system } = (process as unknown as { threadCpuUsage(): NodeJS.CpuUsage }).threadCpuUsage()
    return (user + system) / 1000
  }
  try {
    readMs()
    return { readMs, close: () => undefined }
  } catch {
    // Node has this function from 22.19 and 23.9 on, and not on every system.
    return undefined
  }
}
