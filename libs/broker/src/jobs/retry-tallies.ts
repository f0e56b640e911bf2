import type { RetryTally } from '@sluice/contracts'
import { systemClock } from '@sluice/foundation'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { PartitionLeader } from '../replica/partition-replica.js'

/** Per partition. Without its tally, a resent request counts only the jobs that it has retried itself. */
const KEPT = { countMax: 32, ms: 10 * 60_000 } as const

/** The offsets of the jobs that were retried for each page of a bulk retry, oldest page first. */
type Tallies = Map<number, { readonly offsets: Set<number>; readonly expiry: NodeJS.Timeout }>

const byLeader = new WeakMap<PartitionLeader, Tallies>()

/** Counts a proposed retry for its page, if it has one, unless the proposal fails. Returns `decided`. */
export function tallyRetry<Outcome>(
  leader: PartitionLeader,
  { tallyId, offset }: { readonly tallyId?: number | undefined; readonly offset: number },
  decided: Promise<Outcome>,
): Promise<Outcome> {
  if (tallyId === undefined) return decided
  const offsets = offsetsOf(leader, tallyId).add(offset)
  decided.catch(() => offsets.delete(offset))
  return decided
}

/** Returns whether an attempt of a page's request has changed a job. */
export function isTallied(leader: PartitionLeader, tallyId: number, offset: number): boolean {
  return byLeader.get(leader)?.get(tallyId)?.offsets.has(offset) === true
}

/** Counts the committed retries of a page, by all attempts of its request. @throws BrokerError NOT_LEADER */
export async function readTally(leader: PartitionLeader, tallyId: number): Promise<RetryTally> {
  const count = byLeader.get(leader)?.get(tallyId)?.offsets.size ?? 0
  await confirmAll(leader)
  return { count, term: leader.replica.term }
}

function offsetsOf(leader: PartitionLeader, tallyId: number): Set<number> {
  const tallies = byLeader.get(leader) ?? (new Map() as Tallies)
  const known = tallies.get(tallyId)
  if (known !== undefined) return known.offsets
  const offsets = new Set<number>()
  const expiry = systemClock.setTimeout(() => tallies.delete(tallyId), KEPT.ms).unref()
  byLeader.set(leader, tallies.set(tallyId, { offsets, expiry }))
  if (tallies.size > KEPT.countMax) {
    const [oldestId, oldest] = tallies.entries().next().value!
    systemClock.clearTimeout(oldest.expiry)
    tallies.delete(oldestId)
  }
  return offsets
}
