import type { RankedJobs, RankJobsRequest } from '@sluice/contracts'
import { BrokerError, compareRanks } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import { confirmAll } from '../delivery/groups/consumer-state.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import { FinishRanking } from './finish-ranking.js'
import type { CountParts } from './job-counts.js'
import { scatteredStates } from './finish-ranges.js'
import { indexRanked } from './ranked-offsets.js'

/** Per partition. A list whose ranking was dropped repeats some reads, and returns the same jobs. */
const KEPT = { countMax: 16, activeMs: 5000, idleMs: 60_000 } as const

/** Least recently used first. */
type Rankings = Map<
  string,
  { readonly ranking: FinishRanking; readonly usedAt: number; readonly expiry: NodeJS.Timeout }
>

const byLeader = new WeakMap<PartitionLeader, Rankings>()

/**
 * Returns the next ranks of a list, and keeps its ranking if one request could not repeat the work.
 * @throws BrokerError OVERLOADED if the list cannot advance until others have ended
 */
export async function rankJobs(parts: CountParts, request: RankJobsRequest): Promise<RankedJobs> {
  const { leader, task } = parts
  await confirmAll(leader)
  if (task.isDue()) await task.yield()
  const rankings = byLeader.get(leader) ?? (new Map() as Rankings)
  byLeader.set(leader, rankings)
  const key = [
    request.listId,
    request.consumerId,
    request.isReversed,
    request.cutoffAt,
    ...request.states,
  ].join()
  const kept = take(rankings, key)
  const ranking = kept?.canContinueAt(request.before) === true ? kept : await startRanking(parts, request)
  const page = await ranking.page(request, task)
  if (ranking.work < 1 / request.workDivisor) return page
  take(rankings, key)
  const expiry = systemClock.setTimeout(() => rankings.delete(key), KEPT.idleMs).unref()
  rankings.set(key, { ranking, usedAt: systemClock.monotonic(), expiry })
  if (rankings.size > KEPT.countMax) take(rankings, keyToEvict(rankings))
  if (
    rankings.has(key) ||
    page.next === undefined ||
    compareRanks(request.before, page.next, request.isReversed) < 0
  )
    return page
  throw new BrokerError(
    'OVERLOADED',
    `${leader.replica.info.name} has reached its limit of ${KEPT.countMax} concurrent lists by finish time; retry later`,
    { component: 'broker', outcome: 'no' },
  )
}

async function startRanking(parts: CountParts, request: RankJobsRequest): Promise<FinishRanking> {
  const states = scatteredStates(parts.leader, request)
  if (states.length > 0) await indexRanked(parts.leader, parts.reader, { ...request, states })
  return new FinishRanking(parts.leader, request)
}

/** Every partition prefers the same active lists. Otherwise they could evict each other forever. */
function keyToEvict(rankings: Rankings): string {
  const [oldest, { usedAt }] = [...rankings][0]!
  return systemClock.monotonic() - usedAt > KEPT.activeMs ? oldest : [...rankings.keys()].sort().at(-1)!
}

function take(rankings: Rankings, key: string): FinishRanking | undefined {
  const kept = rankings.get(key)
  rankings.delete(key)
  systemClock.clearTimeout(kept?.expiry)
  return kept?.ranking
}
