import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { delay } from '@sluice/foundation'

/** Called by the test runner to make each fsync of the process that reads `file` take `delayMs` longer. */
export function setSyncDelay(file: string, delayMs: number): void {
  writeFileSync(file, String(delayMs))
}

/** Called in the process under test after each fsync. `file` need not exist. */
export async function delaySync(file: string): Promise<void> {
  const delayMs = existsSync(file) ? Number(readFileSync(file, 'utf8')) : 0
  if (delayMs > 0) await delay(delayMs)
}
