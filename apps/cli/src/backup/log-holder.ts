import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { processStat } from '@sluice/foundation'
import { isAlive } from '../supervisor/signal-process.js'

/** The process that has the log of a broker's directory open; undefined when none has. */
export function logHolder(directory: string): number | undefined {
  let holder: { readonly pid?: unknown; readonly startTicks?: unknown }
  try {
    holder = JSON.parse(readFileSync(join(directory, 'log', 'wal.lock'), 'utf8')) as typeof holder
  } catch {
    // There is none, or a crash left a part of it.
    return undefined
  }
  const { pid, startTicks } = holder
  if (typeof pid !== 'number' || !isAlive(pid)) return undefined
  // Another process may have the number by now.
  const isSame = process.platform !== 'linux' || processStat(pid)?.startTicks === startTicks
  return isSame ? pid : undefined
}
