import { setFlagsFromString } from 'node:v8'
import type { Logger } from 'pino'
import { EnvReader } from './env-reader.js'

/** Maglev compiles cheaply, so it starts sooner. */
const EARLY_MAGLEV = ['--invocation-count-for-maglev=100', '--minimum-invocations-after-ic-update=100']

/** V8's flags change between versions, so a Node version that is not listed keeps its defaults (ADR 75). */
const FLAGS_BY_NODE_MAJOR: Readonly<Record<number, readonly string[]>> = {
  26: EARLY_MAGLEV,
}

/** With these, V8 ends the process instead of throwing when it cannot change a flag. */
const STRICT_FLAGS = [
  '--freeze-flags-after-init',
  '--abort-on-contradictory-flags',
  '--exit-on-contradictory-flags',
]

export interface V8Tuning {
  readonly env: NodeJS.ProcessEnv
  readonly logger: Pick<Logger, 'warn'>
}

/** Returns whether Sluice may set V8's flags. */
export function readV8Tuning(reader: EnvReader): boolean {
  return reader.choice('SLUICE_TUNE_V8', ['true', 'false'], 'true') === 'true'
}

/** Runs `change` unless tuning is off. The flags affect only performance, so a failure is merely logged. */
export function changeV8Flags(
  { env, logger }: V8Tuning,
  change: (set: (flags: string) => void) => void,
): void {
  if (!readV8Tuning(new EnvReader(env))) return
  try {
    const strict = process.execArgv.find((flag) => STRICT_FLAGS.includes(nameOf(flag)))
    if (strict !== undefined) throw new Error(`Node runs with ${strict}`)
    change(setFlagsFromString)
  } catch (err) {
    logger.warn({ err }, "could not set V8's flags; continuing without them, as with SLUICE_TUNE_V8=false")
  }
}

/**
 * Makes V8 optimise functions sooner. A request runs hundreds of small functions once each, so a lightly loaded cluster
 * would otherwise stay slow for minutes. Call it after startup, whose code is not worth optimising.
 */
export function tuneV8(tuning: V8Tuning): void {
  changeV8Flags(tuning, (set) => {
    for (const flag of v8Flags(process.versions.node, process.execArgv)) set(flag)
  })
}

/** Omits the flags that are set on Node's command line. */
export function v8Flags(nodeVersion: string, execArgv: readonly string[]): readonly string[] {
  const given = new Set(execArgv.map((flag) => nameOf(flag)))
  const flags = FLAGS_BY_NODE_MAJOR[Number(nodeVersion.split('.')[0])] ?? []
  return flags.filter((flag) => !given.has(nameOf(flag)))
}

function nameOf(flag: string): string {
  return flag.replace(/=.*/, '').replaceAll('_', '-')
}
