import { mkdir, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { stopSignal } from '@sluice/foundation'
import { Command } from 'commander'
import { parseBrokers, parseCount, parseDuration, say } from '../command-line.js'
import { runOnRealCluster } from './real-run.js'
import { ALL_FAULT_KINDS, factsOf, isSimulatedOnly } from './fault.js'
import { MUTANTS, mutantById } from './mutants.js'
import { runMutants } from './mutant-hunt.js'
import { replayCommand, type RunResult, type RunSettings, verdictOf, writeReport } from './report.js'
import { drawTimeline } from './timeline.js'

interface Flags {
  readonly minutes?: number
  readonly seed: number
  readonly brokers: number
  readonly faults?: string
  readonly report?: string
  readonly mutant?: string
  readonly mutants?: true
  readonly list?: true
}

const EXIT_DELAY_MS = 5000

export const chaosCommand = new Command('chaos')
  .description('check every guarantee under random faults')
  .argument('[ids]', 'with --mutants: only these mutants, separated by commas')
  .option('--minutes <number>', 'how long to inject faults (default: 2, or 1 with a mutant)', parseDuration)
  .option('--seed <number>', 'seed of the fault schedule', parseCount, 1)
  .option('--brokers <count>', '3 or 5', parseBrokers, 3)
  .option('--faults <list>', 'fault kinds, prefixes or families (default: all)')
  .option(
    '--report <file>',
    'write the report to this Markdown file, with an .svg timeline and, if a check fails, the logs next to it',
  )
  .option('--mutant <id>', 'inject a known bug and the faults that expose it, and expect a check to catch it')
  .option('--mutants', 'run the mutants in turn')
  .option('--list', 'list the faults and mutants')
  .action(async (ids: string | undefined, flags: Flags) => {
    if (flags.list) console.log(list())
    else process.exitCode = await run(ids ?? '', flags).finally(exitSoon)
  })

/** The client library cannot cancel a publish, and would retry an abandoned one for minutes. */
export function exitSoon(): void {
  setTimeout(() => process.exit(), EXIT_DELAY_MS).unref()
}

async function run(mutantIds: string, flags: Flags): Promise<number> {
  const { minutes, seed, brokers, faults = '', mutant = '', report } = flags
  // A signal cancels the run instead of exiting, so that the cluster, databases and mounts are cleaned up.
  const stop = stopSignal(process).signal
  if (flags.mutants || mutant !== '') {
    const ids = mutant === '' ? mutantIds.split(',').filter((id) => id !== '') : [mutant]
    const mutants = ids.length === 0 ? MUTANTS : ids.map(mutantById)
    const { caughtAll, text } = await runMutants(mutants, { seed, minutes, stop }, say)
    console.log(text)
    if (report !== undefined) await writeFile(report, `${text}\n`)
    return caughtAll ? 0 : 1
  }
  const settings: RunSettings = { minutes: minutes ?? 2, seed, brokers, faults, mutant }
  const result = await runOnRealCluster(settings, say, stop, logsOf(report))
  await tell(result, report)
  return result.violations.length === 0 ? 0 : 1
}

async function tell(result: RunResult, file: string | undefined): Promise<void> {
  if (file !== undefined) {
    const picture = `${file.replace(/\.md$/, '')}.svg`
    await mkdir(path.dirname(path.resolve(file)), { recursive: true })
    await writeFile(file, writeReport(result, path.basename(picture)))
    const { startedMs, endedMs, acknowledged, spans, settings } = result
    const title = `seed ${settings.seed}, ${settings.brokers} brokers`
    await writeFile(picture, drawTimeline({ title, startedMs, endedMs, acknowledged, spans }))
  }
  console.log(
    file === undefined ? writeReport(result, undefined) : `${verdictOf(result)}\n\nThe report is ${file}`,
  )
  if (result.violations.length > 0) console.log(`replay with: ${replayCommand(result.settings)}`)
}

function logsOf(report: string | undefined): string | undefined {
  return report === undefined ? undefined : `${report.replace(/\.md$/, '')}-logs`
}

function list(): string {
  return [
    ...ALL_FAULT_KINDS.map(
      (kind) =>
        `${kind.padEnd(22)} ${factsOf(kind).does}${isSimulatedOnly(kind) ? ' (simulation only)' : ''}`,
    ),
    '',
    ...MUTANTS.map(({ id, bug }) => `${id.padEnd(32)} ${bug}`),
  ].join('\n')
}
