import { messageOf } from '@sluice/foundation'
import type { FaultSpan } from '../../checks/produce-gap.js'
import type { Violation } from '../../workload/history.js'
import type { ChaosCluster } from './chaos-cluster.js'
import { factsOf, type Fault, faultText } from './fault.js'
import type { FaultWorker } from './fault-worker.js'
import { awaitRedundancy } from './redundancy.js'

export interface EpisodeParts {
  readonly cluster: ChaosCluster
  readonly worker: FaultWorker
  /** The timeout of each wait for the cluster or its clients to recover. */
  readonly limitMs: number
}

/** Generous: it should detect a hang, and not fail on a slow machine. */
export const RECOVERY_LIMIT_MS = 180_000
/** A run with a mutant is expected to hang. */
export const MUTANT_LIMIT_MS = 45_000

export function episodeName(faults: readonly Fault[]): string {
  return faults.map(faultText).join(' + ')
}

/** Injects faults, heals them after `hold`, and waits until every process is ready and every replica has caught up. */
export async function playEpisode(
  { cluster, worker, limitMs }: EpisodeParts,
  faults: readonly Fault[],
  hold: () => Promise<void>,
): Promise<{ readonly span: FaultSpan; readonly violations: readonly Violation[] }> {
  const name = episodeName(faults)
  const violations: Violation[] = []
  const fail = (what: string): void =>
    void violations.push({ check: 'recovery', detail: `after ${name}: ${what}` })
  const fromMs = performance.now()
  const inOrder = faults.toSorted((a, b) => healingRank(a) - healingRank(b))
  const heals = await Promise.all(inOrder.map((fault) => worker.apply(fault)))
  await hold()
  const healedMs = performance.now()
  for (const heal of heals) await heal().catch((error: unknown) => fail(messageOf(error)))
  const missing = await cluster.untilReady(limitMs)
  const span = { name, fromMs, healedMs, wholeMs: performance.now() }
  if (missing.length === 0) violations.push(...(await awaitRedundancy(cluster, limitMs, name)))
  else {
    const last = missing
      .filter((text) => text.startsWith('broker '))
      .map((text) => `${text}: ${cluster.brokerSaid(Number(text.slice(7)), 3).join(' ')}`)
    fail(`${missing.join(', ')} did not become ready within ${limitMs} ms. ${last.join(' ')}`)
  }
  violations.push(...(cluster.inconsistencies?.() ?? []))
  return { span, violations }
}

/**
 * The order in which faults are healed. Rebuilding a database, draining a broker and raising the level need the
 * other brokers, so they go last.
 */
function healingRank({ kind }: Fault): number {
  if (factsOf(kind).family === 'membership' || kind === 'level-raised') return 2
  return kind === 'postgres-emptied' || kind === 'postgres-restored' ? 1 : 0
}
