import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { THIS_CHECKOUT } from '../peers/checkout.js'
import { callgrindArguments } from './callgrind-meter.js'
import { instructionsIn, parsePerfMap } from './callgrind-profile.js'
import type { CountRequest, Round, WorkloadName } from './protocol.js'

export interface CountOptions {
  readonly checkout: string
  readonly workloads: readonly WorkloadName[]
  /** The path of Valgrind, to count instructions instead of everything else. */
  readonly valgrind?: string
  readonly signal?: AbortSignal
}

const PROGRAM = path.join(THIS_CHECKOUT, 'loadtest/dist/instructions/main.js')

/** Without the optimising compilers, a count does not depend on when a function became hot. */
const REPEATABLE = [
  '--predictable',
  '--no-opt',
  '--no-maglev',
  '--random-seed=1',
  '--hash-seed=1',
  '--no-flush-bytecode',
  '--min-semi-space-size=256',
  '--max-semi-space-size=256',
  '--initial-old-space-size=1024',
]

/** Gives each function its own machine code, and lists the addresses in V8's perf map. */
const MAPPED = [
  '--always-sparkplug',
  '--no-baseline-batch-compilation',
  '--no-lazy-feedback-allocation',
  '--perf-basic-prof',
  '--expose-gc',
]

/** Runs the workloads in a new process, on the simulated cluster of a built checkout. */
export async function count({ checkout, workloads, valgrind, signal }: CountOptions): Promise<Round[]> {
  const rootUrl = `${pathToFileURL(realpathSync(checkout)).href}/`
  const folder = mkdtempSync(path.join(tmpdir(), 'sluice-counts-'))
  const resultsFile = path.join(folder, 'results.json')
  const profilePath = path.join(folder, 'profile')
  const request: CountRequest = { rootUrl, workloads, resultsFile, isUnderCallgrind: valgrind !== undefined }
  const prefix =
    valgrind === undefined ? [] : [...callgrindArguments(profilePath), process.execPath, ...MAPPED]
  const args = [...prefix, ...REPEATABLE, PROGRAM, JSON.stringify(request)]
  const running = promisify(execFile)(valgrind ?? process.execPath, args, { cwd: folder, signal })
  const perfMap = `/tmp/perf-${running.child.pid}.map`
  try {
    await running
    const rounds = JSON.parse(readFileSync(resultsFile, 'utf8')) as Round[]
    if (valgrind === undefined) return rounds
    const frames = parsePerfMap(readFileSync(perfMap, 'utf8'))
    for (const [index, { counts }] of rounds.entries())
      counts.instructions = instructionsIn(
        readFileSync(`${profilePath}.${index + 1}`, 'utf8'),
        frames,
        rootUrl,
      )
    return rounds
  } finally {
    for (const leftover of [folder, perfMap]) rmSync(leftover, { recursive: true, force: true })
  }
}
