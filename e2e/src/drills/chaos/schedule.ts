import { invariant, type Random } from '@sluice/foundation'
import { type Fault, type FaultFamily, type FaultKind, type FaultScope, factsOf } from './fault.js'

/** A set of simultaneous faults, followed by a quiet period. */
export interface Episode {
  readonly faults: readonly Fault[]
  readonly holdMs: number
  readonly quietMs: number
}

export interface ScheduleOptions {
  readonly random: Random
  readonly brokerCount: number
  /** The number of read managers, of write managers, and of load balancers. */
  readonly copies: number
  readonly kinds: readonly FaultKind[]
  /** The minimum total duration of the episodes. */
  readonly durationMs: number
}

const COMBINED_SHARE = 0.4
const QUIET_MS_MIN = 3000
const QUIET_MS_SPREAD = 3000

/** The duration of a fault as [minimum, random spread]. Log damage and a full disk take longer to have an effect. */
const HOLD_MS: Readonly<Record<FaultFamily, readonly [least: number, spread: number]>> = {
  broker: [2000, 3000],
  manager: [1000, 2000],
  database: [3000, 5000],
  link: [3000, 4000],
  disk: [8000, 3000],
  // The other brokers must elect a leader and catch up while the damaged one is down, or a majority would lack data.
  log: [6000, 2000],
  clock: [2000, 3000],
  // Long enough for some partitions to move to the new broker.
  membership: [5000, 4000],
  level: [1000, 2000],
}

/**
 * Plans a whole run in advance, so that the same seed gives the same faults in the same order. Every kind occurs once
 * before any is repeated, either alone or combined with a fault of another family.
 */
export function planEpisodes(options: ScheduleOptions): readonly Episode[] {
  const { random, brokerCount, durationMs } = options
  // With three brokers, a minority is a single broker, which other fault kinds already cover.
  const kinds = options.kinds.filter((kind) => brokerCount > 3 || !kind.endsWith('-minority'))
  invariant(kinds.length > 0, 'there is a fault to plan')
  const episodes: Episode[] = []
  let deck: FaultKind[] = []
  for (let plannedMs = 0; plannedMs < durationMs;) {
    if (deck.length === 0) deck = shuffled(kinds, random)
    const first = deck.pop()!
    const chosen = [first]
    if (random.next() < COMBINED_SHARE) {
      const at = deck.findLastIndex((kind) => mayJoin(first, kind))
      if (at >= 0) chosen.push(...deck.splice(at, 1))
    }
    const holdMs = Math.max(...chosen.map((kind) => holdOf(kind, random)))
    const quietMs = QUIET_MS_MIN + random.below(QUIET_MS_SPREAD)
    episodes.push({ faults: chosen.map((kind) => planFault(kind, options)), holdMs, quietMs })
    plannedMs += holdMs + quietMs
  }
  return episodes
}

/**
 * Returns true if two faults may overlap. Log and disk faults combine only with manager faults, because harming a
 * second broker would exceed what the cluster tolerates. Membership and database faults do not combine, because an
 * added broker uses another broker's PostgreSQL server.
 */
export function mayJoin(one: FaultKind, other: FaultKind): boolean {
  const [a, b] = [factsOf(one).family, factsOf(other).family]
  if (a === b) return false
  if ([a, b].includes('database') && [a, b].includes('membership')) return false
  if (a === 'log' || a === 'disk') return b === 'manager'
  if (b === 'log' || b === 'disk') return a === 'manager'
  return true
}

export function scopeSize(scope: FaultScope, brokerCount: number): number {
  const majority = Math.floor(brokerCount / 2) + 1
  switch (scope) {
    case 'one':
      return 1
    case 'minority':
      return Math.max(1, brokerCount - majority)
    case 'majority':
      return majority
    case 'all':
      return brokerCount
  }
}

function planFault(kind: FaultKind, { random, brokerCount, copies }: ScheduleOptions): Fault {
  const seed = random.below(2 ** 31)
  const { scope } = factsOf(kind)
  const brokers = shuffled(
    Array.from({ length: brokerCount }, (_, i) => i + 1),
    random,
  )
  if (scope !== undefined) {
    const targets = brokers.slice(0, scopeSize(scope, brokerCount))
    return { kind, targets: targets.sort((a, b) => a - b), seed }
  }
  if (kind === 'rolling-restart') return { kind, targets: brokers, seed }
  // Only the last broker has its data directory on a file system that can be filled.
  if (kind === 'disk-full') return { kind, targets: [brokerCount], seed }
  if (kind === 'kill-front' || kind === 'broker-comes-and-goes') return { kind, targets: [], seed }
  return { kind, targets: [1 + random.below(copies)], seed }
}

function holdOf(kind: FaultKind, random: Random): number {
  const [least, spread] = HOLD_MS[factsOf(kind).family]
  return least + random.below(spread)
}

export function shuffled<T>(items: readonly T[], random: Random): T[] {
  const result = [...items]
  for (let i = result.length - 1; i > 0; i--) {
    const j = random.below(i + 1)
    ;[result[i], result[j]] = [result[j]!, result[i]!]
  }
  return result
}
