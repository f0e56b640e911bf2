import { delay } from '@sluice/foundation'
import type { SimulatedBroker } from '../../../simulation/simulated-broker.js'

/** Longer than an election timeout, and than the pause between two steps of the leader balancer. */
const CALM_MS = 3000

interface Status {
  readonly partitions: readonly { readonly name: string; readonly role: string; readonly term: number }[]
}

export interface Leaders {
  /** By partition. */
  readonly brokers: ReadonlyMap<string, SimulatedBroker>
  readonly leaderlessCount: number
  /** The sum of all partitions' terms. Each election raises it, even one that no candidate wins. */
  readonly termSum: number
}

/** Reads `/status`, because the size of `/metrics` is not seeded, and bytes cost time here. */
export async function readLeaders(all: readonly SimulatedBroker[]): Promise<Leaders> {
  const brokers = new Map<string, SimulatedBroker>()
  const terms = new Map<string, number>()
  for (const broker of all.filter(({ isRunning }) => isRunning)) {
    const { partitions } = (await (await fetch(`${broker.url}/status`)).json()) as Status
    for (const { name, role, term } of partitions) {
      terms.set(name, Math.max(term, terms.get(name) ?? 0))
      if (role === 'leader') brokers.set(name, broker)
    }
  }
  const termSum = terms.values().reduce((sum, term) => sum + term, 0)
  return { brokers, leaderlessCount: terms.size - brokers.size, termSum }
}

/** Waits until every partition has a leader, every broker leads some, and the elections have ended. */
export async function awaitCalm(all: readonly SimulatedBroker[], limitMs: number): Promise<boolean> {
  let before = await readLeaders(all)
  for (const endMs = performance.now() + limitMs; performance.now() < endMs;) {
    await delay(CALM_MS)
    const now = await readLeaders(all)
    const isSpread = new Set(now.brokers.values()).size === all.length
    if (now.leaderlessCount === 0 && isSpread && now.termSum === before.termSum) return true
    before = now
  }
  return false
}
