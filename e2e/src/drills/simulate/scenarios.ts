import { queues } from '../queues/scenario.js'
import { backups, chaos, transactions } from '../scenarios/chaos.js'
import { consumeRetries } from '../scenarios/consume-retries.js'
import { damage } from '../scenarios/damage.js'
import { days } from '../scenarios/days.js'
import { degraded } from '../scenarios/degraded/scenario.js'
import { leasesAfterClockJump } from '../scenarios/leases-after-clock-jump.js'
import { model } from '../scenarios/model.js'
import { overload } from '../scenarios/overload/scenario.js'
import { repairs } from '../scenarios/repairs/scenario.js'
import { replicaCatchUp } from '../scenarios/replica-catch-up.js'
import { revokedKeys } from '../scenarios/revoked-keys.js'
import { swarm } from '../swarm/scenario.js'
import type { Scenario } from './scenario.js'

export const SCENARIOS = {
  chaos,
  transactions,
  backups,
  damage,
  days,
  degraded,
  model,
  overload,
  queues,
  repairs,
  swarm,
  'revoked-keys': revokedKeys,
  'leases-after-clock-jump': leasesAfterClockJump,
  'replica-catch-up': replicaCatchUp,
  'consume-retries': consumeRetries,
} as const satisfies Record<string, Scenario>

export type ScenarioName = keyof typeof SCENARIOS

/** What each scenario checks. `npm run reference` generates the manual's table from this. */
export const SCENARIO_PURPOSES: Readonly<Record<ScenarioName, string>> = {
  chaos: 'All guarantees hold under random faults.',
  transactions:
    'Kafka transactions pass the checks while producers crash or are fenced, and the group log is rewritten.',
  backups: 'A restored online backup has each transaction completely or not at all, and all earlier ones.',
  damage:
    "Clients see no change when a leader's database loses or alters random rows, or has temporary read errors.",
  days: 'When all clocks advance by days, retention, delays, schedules and expiry are never early, and catch up.',
  degraded:
    'Service continues while one of three machines has a wrong clock, cut links, a slow disk, a rollback or damaged rows.',
  model: 'Delivery to workers is correct under random application behaviour.',
  overload:
    'With ten times the load that fits, throughput stays above half of its peak, the work per request is bounded, and the cluster recovers.',
  queues: 'Some order of the concurrent commands on a queue explains every result.',
  repairs:
    'When two of three databases or clocks fail together, every repair ends, none loses a right row, and health blames no intact broker.',
  swarm: 'The guarantees for jobs hold for a random subset of all options and commands.',
  'revoked-keys':
    'Every protocol rejects a revoked key, across restarts, partitions and rolled-back databases.',
  'leases-after-clock-jump': "No lease ends early when the leader changes while the log's time is ahead.",
  'replica-catch-up': 'New replicas catch up while the write-ahead log is above its size limit.',
  'consume-retries':
    'With `ack: auto`, a request that is retried at a load balancer with an earlier clock neither repeats nor skips a message.',
}
