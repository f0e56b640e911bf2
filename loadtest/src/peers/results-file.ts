import { readFileSync } from 'node:fs'
import type { Machine } from '../machine.js'
import type { Comparison } from './comparison.js'

export const DEFAULT_RESULTS_FILE = 'node_modules/.cache/peers.json'

export interface Results extends Comparison {
  readonly machine: Machine
  /** False if the data was on tmpfs. */
  readonly isOnDisk: boolean
}

export function readResults(file: string): Results {
  const results = JSON.parse(readFileSync(file, 'utf8')) as Partial<Results> | null
  if (results?.isFinished === undefined)
    throw new Error(`${file} does not contain a comparison. Pass the --json file of a run with --peers.`)
  return results as Results
}
