import { messageOf, type Random, SeededRandom } from '@sluice/foundation'
import { contentionOf } from './contention/plan.js'
import { checkContention } from './contention/run.js'
import { compareSequence } from './sequence/comparison.js'
import { ageingJobs, backlog, randomCalls } from './sequence/sequences.js'
import type { Testbed, TestbedOptions } from './testbed.js'

/** Outlasts a short deduplication window. The broker keeps an expired key for a minute, and removes keys once a minute. */
const KEY_EXPIRY_MS = 125_000

/** The kinds of seed. Consecutive seeds take them in turn, and seed 1 has the first. */
const KINDS = {
  order: (testbed, random) => compareSequence(testbed, randomCalls(random, false), random),
  retries: (testbed, random) => compareSequence(testbed, randomCalls(random, true), random),
  contention: (testbed, random) => checkContention(testbed, contentionOf(random, false)),
  kills: (testbed, random) => checkContention(testbed, contentionOf(random, true)),
  backlog: (testbed, random) => compareSequence(testbed, backlog(random), random),
  ageing: (testbed, random) => compareSequence(testbed, ageingJobs(random, [1500, 1500]), random),
  'key-expiry': (testbed, random) => compareSequence(testbed, ageingJobs(random, [KEY_EXPIRY_MS]), random),
} as const satisfies Record<string, (testbed: Testbed, random: Random) => Promise<string[]>>

export type Kind = keyof typeof KINDS

export const KIND_NAMES = Object.keys(KINDS) as Kind[]

export function kindOf(seed: number): Kind {
  return KIND_NAMES[(seed - 1) % KIND_NAMES.length]!
}

/** Runs a seed on a queue of its own, and returns its findings. A seed fixes the calls, but not their timing. */
export async function runSeed(testbed: Testbed, seed: number): Promise<string[]> {
  const findings = await testbed
    .open(`seed-${seed}`)
    .then(() => KINDS[kindOf(seed)](testbed, new SeededRandom(seed)))
    .catch((error: unknown) => [`the seed did not finish: ${messageOf(error)}`])
  if (findings.length > 0) await testbed.redeploy()
  return findings
}

/** Returns the findings of a seed, with the command that repeats it. */
export function failureText(seed: number, findings: readonly string[], options: TestbedOptions = {}): string {
  const command = [
    `npm run drill -- bullmq --seed ${seed} --seeds 1 --trace`,
    ...(options.checkout === undefined ? [] : [`--checkout ${options.checkout}`]),
    ...(options.killLeader === true ? ['--kill-leader'] : []),
    ...(options.redisOnly === true ? ['--redis-only'] : []),
  ].join(' ')
  const lines = [...findings, `repeat with: ${command}`].join('\n').replaceAll('\n', '\n  ')
  return `seed ${seed} (${kindOf(seed)}) failed\n  ${lines}`
}
