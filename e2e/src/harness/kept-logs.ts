import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { cp, mkdir, writeFile } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'

/** An environment variable, so that the programs that a drill starts keep their logs in the same directory. */
const DIRECTORY_VARIABLE = 'SLUICE_DRILL_LOGS'

/** Collects the logs of every cluster of this process. They are deleted if it exits with 0, and otherwise named. */
export function keepLogsOnFailure(): void {
  const directory = mkdtempSync(path.join(os.tmpdir(), 'sluice-drill-logs-'))
  process.env[DIRECTORY_VARIABLE] = directory
  process.once('exit', (code) => {
    if (code !== 0 && readdirSync(directory).length > 0) console.error(`The logs are in ${directory}`)
    else rmSync(directory, { recursive: true, force: true })
  })
}

/**
 * Copies a cluster's logs before its data directory is deleted. Does nothing outside a drill.
 * @param output what the supervisor printed
 */
export async function keepLogs(dataDirectory: string, output: string): Promise<void> {
  const directory = process.env[DIRECTORY_VARIABLE]
  if (directory === undefined) return
  const kept = path.join(directory, path.basename(dataDirectory))
  const logs = path.join(dataDirectory, 'logs')
  await mkdir(kept, { recursive: true })
  if (existsSync(logs)) await cp(logs, kept, { recursive: true })
  await writeFile(path.join(kept, 'output.txt'), output)
}
