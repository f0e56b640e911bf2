import type { Random } from '@sluice/foundation'
import { PADDING_LENGTH } from '../../workload/producer-lane.js'

/** The sets that a seed draws from. Transactions have their own simulated scenario. */
const CLIENT_SETS = [
  'orders',
  'events',
  'audit',
  'alarms',
  'retention',
  'registrar',
  'library',
  'streams',
  'kafka',
  'any',
  'key',
  'fair',
] as const

/** Clients that run together: those of a topic, of a protocol, or the workers of one order. The jobs of `urgent` have their own options. */
export type ClientSet = (typeof CLIENT_SETS)[number] | 'transactions' | 'urgent'

export interface WorkloadMix {
  readonly clients: readonly ClientSet[]
  /** The `retention_messages` of the topic with retention. */
  readonly keptMessages: number
  /** Every nth message of a lane is a poison message, which every worker fails to process. */
  readonly poisonEvery: number
  readonly paddingLength: number
  /** The number of keys of each lane that workers consume. Messages with one key may be delivered one at a time. */
  readonly keys: number
  /** Every other transaction of one processor forces a rewrite of the group log, and stays open during a fault. */
  readonly hasLongTransactions?: boolean
}

export const FULL_MIX: WorkloadMix = {
  clients: [...CLIENT_SETS, 'transactions'],
  keptMessages: 300,
  poisonEvery: 150,
  paddingLength: PADDING_LENGTH,
  keys: 5,
}
/** Large messages fill log segments under a light load. */
const PADDING_LENGTHS = [0, PADDING_LENGTH, 8000]
const DRAWN_SETS_MAX = 3

/** Draws a few sets of clients, with limits that a light load reaches. */
export function drawMix(random: Random): WorkloadMix {
  const length = 1 + random.below(DRAWN_SETS_MAX)
  return {
    clients: Array.from({ length }, () => CLIENT_SETS[random.below(CLIENT_SETS.length)]!),
    keptMessages: 5 + random.below(30),
    poisonEvery: 10 + random.below(40),
    paddingLength: PADDING_LENGTHS[random.below(PADDING_LENGTHS.length)]!,
    keys: 1 + random.below(2),
  }
}
