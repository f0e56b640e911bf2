import { setFlagsFromString } from 'node:v8'

/** Maglev compiles cheaply, so it starts sooner and inlines less. TurboFan is reserved for the hottest functions. */
const EARLY_MAGLEV = [
  '--invocation-count-for-maglev=100',
  '--minimum-invocations-after-ic-update=100',
  '--max-maglev-inlined-bytecode-size=100',
  '--min-maglev-inlining-frequency=0.95',
  '--invocation-count-for-turbofan=20000',
]

/** V8's flags change between versions, so a Node version that is not listed keeps its defaults (ADR 75). */
const FLAGS_BY_NODE_MAJOR: Readonly<Record<number, readonly string[]>> = {
  20: ['--interrupt-budget=8000'],
  24: EARLY_MAGLEV,
  26: EARLY_MAGLEV,
}

/**
 * Makes V8 optimise functions sooner. A request runs hundreds of small functions once each, so a lightly loaded cluster
 * would otherwise stay slow for minutes. Call it after startup, whose code is not worth optimising.
 */
export function tuneCompiler(): void {
  for (const flag of compilerFlags(process.versions.node, process.execArgv)) setFlagsFromString(flag)
}

/** Omits the flags that are set on Node's command line. */
export function compilerFlags(nodeVersion: string, execArgv: readonly string[]): readonly string[] {
  const given = new Set(execArgv.map((flag) => nameOf(flag)))
  const flags = FLAGS_BY_NODE_MAJOR[Number(nodeVersion.split('.')[0])] ?? []
  return flags.filter((flag) => !given.has(nameOf(flag)))
}

function nameOf(flag: string): string {
  return flag.replace(/=.*/, '').replaceAll('_', '-')
}
