import { closeSync, mkdirSync, openSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import path from 'node:path'
import { PairCoverage } from './pair-coverage.js'
import { replayArguments, runSeed, type SeedResult, type SeedSettings } from './run-seed.js'

export interface CampaignSettings extends SeedSettings {
  readonly seeds?: number | undefined
  readonly minutes?: number | undefined
  /** The file for the trace. */
  readonly trace?: string | undefined
  /** The file that accumulates the covered pairs. */
  readonly coverage?: string | undefined
}

const LOGS = 'node_modules/.cache/simulate'
const DETAIL_LENGTH_MAX = 1000

/** Runs consecutive seeds and prints their results. Returns true if all passed. */
export async function runCampaign(settings: CampaignSettings): Promise<boolean> {
  const { minutes = Infinity, seeds = minutes === Infinity ? 1 : Infinity } = settings
  const trace = settings.trace === undefined ? undefined : openSync(settings.trace, 'w')
  const onTrace = trace === undefined ? undefined : (line: string): void => void writeSync(trace, `${line}\n`)
  const endMs = performance.now() + minutes * 60_000
  const coverage = new PairCoverage(settings.coverage)
  let [count, failedCount, episodes] = [0, 0, 0]
  do {
    const own = { ...settings, seed: settings.seed + count++ }
    const result = await runSeed(own, onTrace)
    episodes += result.episodes
    if (result.violations.length > 0) failedCount++
    else if (result.pairs !== undefined) coverage.add(result.pairs)
    reportSeed(own, result)
  } while (count < seeds && performance.now() < endMs)
  if (trace !== undefined) closeSync(trace)
  for (const line of coverage.summary()) console.log(line)
  const { user, system } = process.cpuUsage()
  const rate = episodes / ((user + system) / 60e6)
  console.log(
    `${count - failedCount} of ${count} seeds passed: ${episodes} episodes, ${rate.toFixed(0)} per CPU minute`,
  )
  return failedCount === 0
}

export function reportSeed(
  settings: CampaignSettings,
  { violations, history = [], episodes, events, digest, logs }: SeedResult,
): void {
  const { scenario, seed, trace } = settings
  const hasFailed = violations.length > 0
  console.log(
    `seed ${seed} ${hasFailed ? 'FAILED' : 'passed'}: ${episodes} episodes, ${events} events, digest ${digest}`,
  )
  for (const { check, detail } of violations) console.log(`  ${check}: ${detail.slice(0, DETAIL_LENGTH_MAX)}`)
  for (const line of history) console.log(`    ${line}`)
  if (hasFailed) console.log(`  replay with: npm run drill -- ${replayArguments(settings).join(' ')}`)
  if (!hasFailed && trace === undefined) return
  const directory = path.join(LOGS, `${scenario}-${seed}`)
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  for (const { name, logs: lines } of logs)
    writeFileSync(path.join(directory, `${name}.log`), `${lines.join('\n')}\n`)
  console.log(`  logs: ${directory}`)
}
