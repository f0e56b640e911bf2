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
  /** Random calls on a small queue, one at a time. Results, jobs, counts, lists and events must equal those on Redis. */
  order: (testbed, random) => compareSequence(testbed, randomCalls(random, false), random),
  retries: (testbed, random) => compareSequence(testbed, randomCalls(random, true), random),
  /**
   * Three processes add and remove the same ids while workers run, and `kills` also kills the workers. Invariants must
   * hold on both servers, such as one job for an id until it is removed.
   */
  contention: (testbed, random) => checkContention(testbed, contentionOf(random, false)),
  kills: (testbed, random) => checkContention(testbed, contentionOf(random, true)),
  /** Counts, pages and `clean()` on thousands of jobs. No call with a limit may receive more than 500 kB. */
  backlog: (testbed, random) => compareSequence(testbed, backlog(random), random),
  /** Random calls after a short deduplication window or retention has ended. */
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
