import { API } from '@sluice/contracts'
import { pick } from '../pick.js'
import { checkExits, startCluster } from '../scenarios/cluster-scenario.js'
import type { Scenario } from '../simulate/scenario.js'
import { Finding } from '../swarm/journal.js'
import { COMMANDS, SELECTION_FEATURES } from './commands.js'
import { DEFAULT_RETENTION_MS } from './checks/retention.js'
import { drain, playEpisode } from './episode.js'
import { INTERLUDES } from './interludes.js'
import { PUBLISHER_FEATURES } from './publisher.js'
import { QueueRun } from './run.js'
import { newService, SERVICE_FEATURES } from './services.js'

export const QUEUE_FEATURES: readonly string[] = [
  ...SERVICE_FEATURES,
  ...PUBLISHER_FEATURES,
  ...Object.keys(COMMANDS),
  ...SELECTION_FEATURES,
  ...Object.keys(INTERLUDES),
  'crash',
]
const GROUPS = ['billing', 'mail']

/**
 * The concurrent combination test: two services use a random subset of the methods of `queue()` and `job()` at once.
 *
 * Their workers, publishers, redrives and a crash run meanwhile. Each seed also enables a random subset of the retentions
 * and of the cluster's default retention. Between episodes, hours can pass, a topic can join the queue or be deleted, and a
 * backup can be restored.
 */
export const queues: Scenario = async (world, context) => {
  const { random } = world
  const share = pick(random, [0.4, 0.6, 0.8])
  const brokers = random.below(6) === 0 ? 3 : 1
  const enabled = new Set(context.features?.split(',') ?? QUEUE_FEATURES.filter(() => random.next() < share))
  context.say(`--features ${[...enabled].join()}`)
  const cluster = await startCluster(world, context, {
    brokers,
    readManagers: 2,
    // With the longer interval, retention deletes during the episode after a jump.
    env: { BROKER_RETENTION_CHECK_MS: pick(random, ['1000', '5000']) },
  })
  const run = new QueueRun(world, cluster, enabled, context.say)
  run.services.push(...GROUPS.map((group) => newService(run, group)))
  let episodes = 0
  try {
    if (enabled.has('defaultRetention'))
      await run.connected(() =>
        run.client.request(API.changeSettings.method, API.changeSettings.path, {
          default_retention: { retention_ms: DEFAULT_RETENTION_MS },
        }),
      )
    for (; episodes < context.episodes; episodes++) {
      if (episodes > 0)
        for (const [name, interlude] of Object.entries(INTERLUDES))
          if (run.uses(name, interlude.share)) await interlude.play(run)
      await playEpisode(run)
    }
    await drain(run)
  } catch (error) {
    if (!(error instanceof Finding)) throw error
    const violations = [...checkExits(cluster), { check: error.check, detail: error.message }]
    return { episodes, violations, history: run.journal.historyOf(error.subject) }
  }
  return { episodes, violations: checkExits(cluster) }
}
