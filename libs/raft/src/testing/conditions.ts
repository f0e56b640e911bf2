import type { Random } from '@sluice/foundation'
import type { DecisionKind } from './decision.js'

export interface NetworkFaults {
  /** Maximum delay of a frame. */
  readonly delayMs: number
  /** Fraction of frames that are lost, from 0 to 1. `doubled` is the fraction that is duplicated. */
  readonly lost: number
  readonly doubled: number
  /** True if the frames from one node to another arrive in the order in which they were sent. */
  readonly ordered: boolean
  /** True if a frame that is in flight when its receiver restarts can still be delivered after the restart. */
  readonly outlivesProcesses: boolean
}

export interface DiskTimes {
  /** Maximum duration of an fsync that is not a slow one. */
  readonly syncMs: number
  /** Fraction of fsyncs that are slow: they take up to fifty times `syncMs`. */
  readonly slowPart: number
}

/** Limits of the Raft algorithm, set low enough that a simulation reaches them. */
export interface SmallLimits {
  readonly inflightMessagesMax: number
  readonly inflightBytesMax: number
  readonly appendBytesMax: number
  readonly uncommittedBytesMax: number
  readonly readsMax: number
}

/** The parameters of a run, derived from its seed. They are plain data, so that a replay script can specify them. */
export interface Conditions {
  readonly network: NetworkFaults
  readonly disk: DiskTimes
  readonly limits: SmallLimits
  readonly heartbeatTicks: number
  readonly quiesceTicks: number
  /** Maximum delay before a node processes its output. */
  readonly turnDelayMs: number
  /** Maximum relative clock drift, from 0 to 1. */
  readonly clockSpread: number
  /** Number of latest entries that a simulated log keeps in memory. Older ones are read from disk. */
  readonly cachedEntries: number
  /**
   * Whether the simulation uses snapshots. Without them, logs are retained for the slowest member, and the membership
   * never changes.
   */
  readonly snapshots: boolean
  /** Maximum delay of opening, sending or restoring a snapshot. */
  readonly snapshotMs: number
  /** Fraction of snapshot transfers that fail. */
  readonly snapshotLost: number
  /**
   * True if a simulated state machine restarts from its last snapshot. False if it restarts from a database, which may
   * be newer than that snapshot.
   */
  readonly restartsFromSnapshot: boolean
  /** Mean interval between simulated client operations, in milliseconds. */
  readonly callEveryMs: number
  readonly operateEveryMs: number
  readonly faultEveryMs: number
  /** Relative frequency of each kind of operator action or fault. Missing kinds never occur. */
  readonly weights: Readonly<Partial<Record<DecisionKind, number>>>
}

export const NO_NETWORK_FAULTS: NetworkFaults = {
  delayMs: 2,
  lost: 0,
  doubled: 0,
  ordered: true,
  outlivesProcesses: false,
}

/** Each is enabled in some of the runs. */
const FAULTS = [
  'crash',
  'crashInTurn',
  'crashAll',
  'stop',
  'pause',
  'clock',
  'diskStall',
  'cut',
  'isolate',
  'split',
  'bridge',
  'reset',
  'replay',
  'corrupt',
] as const satisfies readonly DecisionKind[]

const OPERATIONS = [
  'transfer',
  'campaign',
  'checkpoint',
  'compact',
  'reopen',
  'recreate',
] as const satisfies readonly DecisionKind[]

/** These occur only in runs with snapshots. */
const MEMBERSHIP = [
  'addVoter',
  'addLearner',
  'addPromotable',
  'remove',
  'demote',
  'members',
  'destroy',
] as const satisfies readonly DecisionKind[]

/** The faults that lose durable writes. They need snapshots, because the other members may have truncated their logs. */
const LOSSES = ['loseLog', 'rollBack'] as const satisfies readonly DecisionKind[]

/** Distinguishes operator actions from faults. */
export function isOperation(kind: DecisionKind): boolean {
  return [...OPERATIONS, ...MEMBERSHIP, ...LOSSES].some((operation) => operation === kind)
}

/** Picks random simulation parameters, so that runs differ in the kind and intensity of their faults. */
export function drawConditions(random: Random): Conditions {
  const lossy = random.below(2) === 0
  const snapshots = random.below(6) > 0
  const network = {
    delayMs: pick(random, [1, 4, 15, 40]),
    lost: lossy ? random.next() * 0.2 : 0,
    doubled: lossy ? random.next() * 0.2 : 0,
    ordered: random.below(2) === 0,
    outlivesProcesses: random.below(2) === 0,
  }
  return {
    network,
    disk: { syncMs: pick(random, [0.5, 2, 8]), slowPart: pick(random, [0, 0, 0.02]) },
    limits: {
      inflightMessagesMax: pick(random, [1, 3, 64]),
      inflightBytesMax: pick(random, [200, 2000, 100_000]),
      appendBytesMax: pick(random, [1, 300, 4000]),
      uncommittedBytesMax: pick(random, [1000, 20_000, 100_000]),
      readsMax: pick(random, [2, 100]),
    },
    heartbeatTicks: pick(random, [1, 2, 3]),
    quiesceTicks: pick(random, [0, 3, 12]),
    turnDelayMs: pick(random, [0, 0.5, 3]),
    clockSpread: pick(random, [0, 0.05, 0.3]),
    cachedEntries: pick(random, [2, 20, 1_000_000]),
    snapshots,
    snapshotMs: pick(random, [1, 20, 120]),
    snapshotLost: pick(random, [0, 0.3]),
    restartsFromSnapshot: random.below(2) === 0,
    callEveryMs: pick(random, [2, 5, 20]),
    operateEveryMs: pick(random, [5, 15, 50]),
    faultEveryMs: pick(random, [15, 40, 120]),
    weights: drawWeights(random, snapshots),
  }
}

function drawWeights(random: Random, snapshots: boolean): Conditions['weights'] {
  const weights: Partial<Record<DecisionKind, number>> = {}
  const draw = (kinds: readonly DecisionKind[], onPart: number): void => {
    for (const kind of kinds) if (random.next() < onPart) weights[kind] = pick(random, [1, 2, 4])
  }
  const part = pick(random, [0.2, 0.5, 0.8])
  draw(FAULTS, part)
  if (weights.crashAll !== undefined) weights.crashAll = 0.5
  draw(OPERATIONS, part)
  if (snapshots && random.below(4) > 0) draw(MEMBERSHIP, 0.7)
  if (snapshots) draw(LOSSES, 0.5)
  // Truncate logs often, because snapshots are only sent after a truncation.
  if (random.below(4) > 0) weights.compact = 8
  // Keep these rare, because a group that is constantly recreated or changing leaders makes no progress.
  for (const rare of ['recreate', 'destroy', 'loseLog'] as const)
    if (weights[rare] !== undefined) weights[rare] = 0.1
  for (const rare of ['transfer', 'campaign', 'reopen', 'rollBack'] as const)
    if (weights[rare] !== undefined) weights[rare] = 0.5
  return weights
}

/** Returns the variants to try when a failing run is minimised. */
export function simplerConditions(conditions: Conditions): readonly Conditions[] {
  return [
    { ...conditions, network: { ...conditions.network, lost: 0, doubled: 0 } },
    { ...conditions, network: { ...conditions.network, ordered: true } },
    { ...conditions, network: { ...conditions.network, outlivesProcesses: false } },
    { ...conditions, network: { ...conditions.network, delayMs: 1 } },
    { ...conditions, disk: { syncMs: 1, slowPart: 0 } },
    { ...conditions, quiesceTicks: 0 },
    { ...conditions, turnDelayMs: 0 },
    { ...conditions, clockSpread: 0 },
    { ...conditions, cachedEntries: 1_000_000 },
    { ...conditions, snapshotLost: 0 },
    { ...conditions, snapshotMs: 1 },
    {
      ...conditions,
      limits: {
        inflightMessagesMax: 64,
        inflightBytesMax: 100_000,
        appendBytesMax: 4000,
        uncommittedBytesMax: 100_000,
        readsMax: 100,
      },
    },
  ]
}

function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(choices.length)]!
}
