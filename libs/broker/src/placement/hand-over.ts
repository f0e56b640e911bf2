import { type Clock, delay } from '@sluice/foundation'
import type { RaftHost } from '@sluice/raft'

const HAND_OVER_MS = 1000

/** Transfers every leadership to a reachable voter, a fit one if possible, and waits up to one second. */
export async function handOver(parts: {
  readonly host: RaftHost
  readonly brokerId: number
  readonly fitness: { isFit(brokerId: number): boolean }
  readonly clock: Clock
}): Promise<void> {
  const { host, brokerId, fitness, clock } = parts
  for (const group of host.groups()) {
    if (!group.isLeader) continue
    const reachable = group.configuration.voters.filter(
      (voter) => voter !== brokerId && group.progress(voter)?.recentActive === true,
    )
    const successor = reachable.find((voter) => fitness.isFit(voter)) ?? reachable[0]
    if (successor !== undefined) group.transferLeadership(successor)
  }
  const end = clock.monotonic() + HAND_OVER_MS
  while (leadsOthers(host) && clock.monotonic() < end) await delay(20)
}

function leadsOthers(host: RaftHost): boolean {
  for (const group of host.groups())
    if (
      group.isLeader &&
      group.configuration.voters.some((voter) => group.progress(voter)?.recentActive === true)
    )
      return true
  return false
}
