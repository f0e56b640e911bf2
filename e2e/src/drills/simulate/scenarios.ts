import { queues } from '../queues/scenario.js'
import { backups, chaos, transactions } from '../scenarios/chaos.js'
import { consumeRetries } from '../scenarios/consume-retries.js'
import { damage } from '../scenarios/damage.js'
import { days } from '../scenarios/days.js'
import { degraded } from '../scenarios/degraded/scenario.js'
import { leasesAfterClockJump } from '../scenarios/leases-after-clock-jump.js'
import { model } from '../scenarios/model.js'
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
  queues,
  repairs,
  swarm,
  'revoked-keys': revokedKeys,
  'leases-after-clock-jump': leasesAfterClockJump,
  'replica-catch-up': replicaCatchUp,
  'consume-retries': consumeRetries,
} as const satisfies Record<string, Scenario>

export type ScenarioName = keyof typeof SCENARIOS
