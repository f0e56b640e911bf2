import { execFileSync } from 'node:child_process'
import type { Meter } from './protocol.js'

/** Native functions have names, and compiled JavaScript has only an address. */
const NAME_STARTS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_('.split('')

/** Returns Valgrind's arguments. Skipping a native function charges it to the JavaScript function that called it. */
export function callgrindArguments(profilePath: string): string[] {
  return [
    '--quiet',
    '--tool=callgrind',
    `--callgrind-out-file=${profilePath}`,
    '--smc-check=all-non-file',
    '--instr-atstart=no',
    '--compress-strings=no',
    '--compress-pos=no',
    '--separate-callers=7',
    '--separate-recs=1',
    ...NAME_STARTS.map((start) => `--fn-skip=${start}*`),
  ]
}

/** Makes Callgrind, under which this process runs, write one numbered profile for each action. */
export function callgrindMeter(): Meter {
  // The simulation replaces it.
  const { pid } = process
  const command = (text: string): void => void execFileSync('vgdb', [`--pid=${pid}`, text], { stdio: 'pipe' })
  return async (action) => {
    // The young generation is large enough for a whole action, so no collection is counted.
    gc!({ type: 'minor' })
    command('instrumentation on')
    await action()
    command('dump')
    command('instrumentation off')
    return {}
  }
}
