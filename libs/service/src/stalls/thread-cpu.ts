import { closeSync, openSync, readSync } from 'node:fs'

export interface CpuClock {
  readMs(): number
  close(): void
}

/** The process's CPU time includes its compilers and collectors, so Linux's figure for this thread is preferred. */
export function openThreadCpu(): CpuClock {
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
  const readMs = (): number => {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1000
  }
  return { readMs, close: () => undefined }
}
