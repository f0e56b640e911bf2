import { SeededRandom } from '@sluice/foundation'
import { pick } from '../pick.js'
import { checkProgress } from '../progress/trial.js'
import { checkExits, startCluster } from '../scenarios/cluster-scenario.js'
import type { Scenario } from '../simulate/scenario.js'
import { accountForJobs } from './checks/accounting.js'
import { checkBounds } from './checks/bounds.js'
import { restore } from './commands/cluster.js'
import { createTopic } from './commands/topics.js'
import { drain } from './drain.js'
import { JOB_FEATURES } from './features/options.js'
import { OPTION_NAMES, validPairs } from './features/pairs.js'
import { INBOX_METHODS } from './inbox-worker.js'
import { Finding } from './journal.js'
import { KAFKA_PRODUCERS } from './kafka-producer.js'
import { TOPIC_NAMES } from './ledger.js'
import { COMMANDS, runApplications, runCommand } from './operator.js'
import { firstLevelOf, PREVIOUS_LEVEL, Swarm } from './swarm.js'
import { HANDLERS } from './worker.js'

/** The feature with which a seed ends with the check of progress. */
const PROGRESS = 'progress'
/** Every nth seed has it. */
const PROGRESS_EVERY = 3

const DRAWN_FEATURES: readonly string[] = [
  ...OPTION_NAMES,
  ...[HANDLERS, COMMANDS, KAFKA_PRODUCERS, INBOX_METHODS].flatMap((table) => Object.keys(table)),
  PREVIOUS_LEVEL,
]
export const SWARM_FEATURES: readonly string[] = [...DRAWN_FEATURES, PROGRESS]
/** Most commands matter only to jobs that these features produce, so most seeds enable them. */
const FAVOURED = new Set([
  'deadLetter',
  'keepRunning',
  'replaceGroup',
  'restore',
  'cancelJobsOfKey',
  'group.filter',
  'group.dead_letter_topic',
  'message.delay_ms',
  // These take effect only together with another feature.
  'message.schedule_id',
  'message.dedup_until=finished',
  'raiseFeatureLevel',
  'leaveGroup',
  'consumeWithoutGroup',
])
const COMMANDS_PER_EPISODE = 2

/**
 * The combination test: each seed uses a random subset of all options and commands (swarm testing).
 *
 * Two topics use the same group names and keys. The operator undoes some commands, replaces groups, issues commands during
 * online backups, and restores them. Services crash between commands. A seed can also enable these:
 *
 * - Kafka producers. KafkaJS writes batches to the same topics, with or without idempotence, and commits or aborts
 *   transactions.
 * - The inbox. Workers of the client library apply jobs to a real database. They can throw, and can crash before or after
 *   the commit.
 * - The previous feature level. The cluster starts at that level, and the operator may raise it. All services run the
 *   current build.
 *
 * Only even seeds use a job's own options and `max_stalls`.
 */
export const swarm: Scenario = async (world, context) => {
  const { random } = world
  const share = pick(random, [0.25, 0.5, 0.75])
  const brokers = random.below(12) === 0 ? 3 : 1
  const enabled = new Set(
    context.features?.split(',') ?? [
      ...DRAWN_FEATURES.filter(
        (feature) =>
          !JOB_FEATURES.includes(feature) && random.next() < (FAVOURED.has(feature) ? 0.75 : share),
      ),
      ...jobFeaturesOf(context.seed),
      ...(context.seed % PROGRESS_EVERY === 0 ? [PROGRESS] : []),
    ],
  )
  context.say(`--features ${[...enabled].join()}`)
  const cluster = await startCluster(world, context, {
    brokers,
    readManagers: Math.min(brokers, 2),
    kafka: Object.keys(KAFKA_PRODUCERS).some((feature) => enabled.has(feature)),
    featureLevel: firstLevelOf(enabled),
    env: { BROKER_RETENTION_CHECK_MS: '1000', BROKER_RETENTION_ACKED_MS_MIN: '1000' },
  })
  const run = new Swarm(world, cluster, enabled, context.say)
  let episodes = 0
  try {
    for (const name of TOPIC_NAMES) await createTopic(run, name)
    for (; episodes < context.episodes; episodes++) await playEpisode(run)
    await drain(run)
    await checkBounds(run)
    if (run.lastBackup !== undefined) {
      await restore(run, run.lastBackup)
      await accountForJobs(run)
    }
  } catch (error) {
    if (!(error instanceof Finding)) throw error
    const violations = [...checkExits(cluster), { check: error.check, detail: error.message }]
    return { episodes, violations, history: run.journal.historyOf(error.subject) }
  }
  const starved = enabled.has(PROGRESS) ? await checkProgress(world, cluster.url, context) : []
  return {
    episodes,
    violations: [...checkExits(cluster), ...starved, ...cluster.inconsistencies()],
    pairs: { covered: run.pairs.list(), valid: () => validPairs(DRAWN_FEATURES) },
  }
}

/** It has its own random numbers, so the seed's other features do not depend on it. */
function jobFeaturesOf(seed: number): readonly string[] {
  const random = new SeededRandom(seed)
  return seed % 2 === 0 ? JOB_FEATURES.filter(() => random.next() < 0.75) : []
}

async function playEpisode(run: Swarm): Promise<void> {
  let views = await runApplications(run)
  for (let count = 0; count < COMMANDS_PER_EPISODE; count++) views = await runCommand(run, views)
  const [violation] = run.cluster.inconsistencies()
  if (violation !== undefined) throw new Finding(violation.check, {}, violation.detail)
}
