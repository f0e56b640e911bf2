import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { mutatedSources } from '../chaos/mutant.js'
import { MUTANT_VARIABLE, SIMULATED_MUTANTS, type SimulatedMutant, simulatedMutant } from './mutants.js'
import { replayArguments } from './run-seed.js'

const MAIN = fileURLToPath(new URL('../main.js', import.meta.url))
const PRELOAD = new URL('preload.js', import.meta.url).href
const EPISODES = 8
const SEEDS_MAX = 40

interface SeedRange {
  readonly seed?: number
  readonly seeds?: number
}

/** Runs each mutant in its own process, and returns true if all were caught. */
export async function huntMutants(
  ids: readonly string[] | undefined,
  range: SeedRange = {},
): Promise<boolean> {
  const mutants = ids?.map(simulatedMutant) ?? SIMULATED_MUTANTS
  // Fails at once when a mutant no longer fits the code.
  for (const mutant of mutants) mutatedSources(mutant)
  let caughtCount = 0
  for (const mutant of mutants) {
    const finding = await hunt({ ...mutant, seed: range.seed ?? mutant.seed }, range.seeds ?? SEEDS_MAX)
    if (finding !== undefined) caughtCount++
    console.log(
      finding === undefined ? `ESCAPED ${mutant.id}: ${mutant.bug}` : `caught ${mutant.id}\n${finding}`,
    )
  }
  console.log(`${caughtCount} of ${mutants.length} mutants caught`)
  return caughtCount === mutants.length
}

/** Runs this process's command again with a mutant, and returns its exit code. */
export async function rerunWithMutant(id: string): Promise<number> {
  mutatedSources(simulatedMutant(id))
  const child = spawnDrill(id, process.argv.slice(2))
  child.stdout.pipe(process.stdout)
  await once(child, 'close')
  return child.exitCode ?? 2
}

/** Returns the first expected violation and its replay command. */
async function hunt(
  { id, scenario, seed, faults, features, partitions, caughtBy, episodes = EPISODES }: SimulatedMutant,
  seeds: number,
): Promise<string | undefined> {
  const args = replayArguments({
    scenario,
    seed,
    episodes,
    faults: faults.join(),
    features: features?.join(),
    brokers: scenario === 'chaos' || scenario === 'transactions' ? 3 : undefined,
    partitions,
    mutant: id,
  })
  const child = spawnDrill(id, [...args, '--seeds', String(seeds)])
  let violation: string | undefined
  for await (const line of createInterface(child.stdout)) {
    if (caughtBy.some((check) => line.startsWith(`  ${check}:`))) violation ??= line
    if (violation === undefined || !line.startsWith('  replay with:')) continue
    child.kill()
    return `${violation}\n${line}`
  }
  return undefined
}

function spawnDrill(mutantId: string, args: readonly string[]): ChildProcessByStdio<null, Readable, null> {
  return spawn(process.execPath, ['--import', PRELOAD, MAIN, ...args], {
    env: { ...process.env, [MUTANT_VARIABLE]: mutantId },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
}
