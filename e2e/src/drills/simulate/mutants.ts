import { findMutant, type Mutant } from '../chaos/mutant.js'
import { MUTANTS } from '../chaos/mutants.js'
import { TRANSACTION_MUTANTS } from '../chaos/transaction-mutants.js'
import { MUTANTS as MODEL_MUTANTS } from '../model/mutants.js'
import { QUEUE_MUTANTS } from '../queues/mutants.js'
import { REGRESSIONS } from '../scenarios/mutants.js'
import { OVERLOAD_MUTANTS } from '../scenarios/overload/mutants.js'
import { SWARM_MUTANTS } from '../swarm/mutants.js'
import type { ScenarioName } from './scenarios.js'

export interface SimulatedMutant extends Omit<Mutant, 'faults'> {
  readonly faults: readonly string[]
  readonly scenario: ScenarioName
  /** The seed that caught it last. Any change of the code can alter a seed's trace, so the hunt continues with the next seeds. */
  readonly seed: number
  readonly episodes?: number
  readonly features?: readonly string[]
  readonly partitions?: number
}

export const MUTANT_VARIABLE = 'SIMULATED_MUTANT'

/** The hunt for other mutants starts at seed 1. */
const SEEDS: Readonly<Record<string, number>> = {
  'acknowledges-before-sync': 8,
  'acknowledges-before-commit': 8,
  'commits-without-majority': 8,
  'applies-twice': 8,
  'forgets-applied-index': 8,
  'purges-too-early': 8,
  'stale-leader-answers': 10,
  'reuses-offsets': 8,
  'forgets-producer-sequences': 8,
  'forgets-message-ids': 8,
  'forgets-cursors': 8,
  'forgets-grants': 8,
  'releases-what-others-hold': 8,
  'drops-what-the-database-refuses': 8,
  'skips-a-batch': 8,
  'believes-an-emptied-database': 8,
  'forgets-acknowledgements': 5,
  'acknowledges-too-much': 5,
  'ends-leases-early': 5,
  'forgets-open-keys': 42,
  'forgets-outcomes': 5,
  'deletes-too-much': 45,
  'gives-ids-twice': 2,
  'believes-incomplete-state': 3,
  'rewrite-drops-pending-offsets': 1,
  'deletes-other-groups-failures': 3,
  'counts-deleted-messages': 3,
  'forgets-own-limit': 2,
  'stall-uses-attempt': 2,
  'forgets-withheld-job': 2,
  'keep-counts-later-jobs': 12,
}

/** A light load rarely reaches these bugs, so they need other faults or more episodes. */
const RARE: Readonly<Record<string, Pick<SimulatedMutant, 'faults' | 'episodes'>>> = {
  'acknowledges-too-much': { faults: ['kill-read-manager', 'kill-one'], episodes: 40 },
  'releases-what-others-hold': {
    faults: ['pause-read-manager', 'link-delay-front', 'cut-read-manager'],
    episodes: 24,
  },
}

export const SIMULATED_MUTANTS: readonly SimulatedMutant[] = [
  ...MUTANTS.map((mutant) => ({
    ...mutant,
    ...RARE[mutant.id],
    scenario: TRANSACTION_MUTANTS.includes(mutant) ? ('transactions' as const) : ('chaos' as const),
  })),
  ...MODEL_MUTANTS.map((mutant) => ({ ...mutant, scenario: 'model' as const })),
  ...SWARM_MUTANTS.map((mutant) => ({ ...mutant, scenario: 'swarm' as const, episodes: 12 })),
  ...QUEUE_MUTANTS.map((mutant) => ({ ...mutant, scenario: 'queues' as const, episodes: 4 })),
  ...OVERLOAD_MUTANTS.map((mutant) => ({
    ...mutant,
    scenario: 'overload' as const,
    episodes: 1,
    partitions: 500,
  })),
  ...REGRESSIONS,
].map((mutant) => ({ faults: [], seed: SEEDS[mutant.id] ?? 1, ...mutant }))

export function simulatedMutant(id: string): SimulatedMutant {
  return findMutant(SIMULATED_MUTANTS, id)
}
