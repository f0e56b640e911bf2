/**
 * The placement rule: a replica goes to the broker that shares the fewest failure domains with the other replicas.
 * Partition creation, the planner and the choice of metadata voters all use it. Brokers evaluate it when they apply a
 * command, so a change to it needs a new feature level.
 */

/** The failure domains of a broker. An empty name is unknown, and is shared with no other broker. */
export interface FailureDomain {
  readonly rack: string
  readonly host: string
}

/** One shared rack outweighs any number of shared hosts. */
const SAME_RACK = 1024
const SAME_HOST = 1

/** How much a broker shares with the other brokers of a Raft group; 0 when it shares nothing. */
export function crowding({ rack, host }: FailureDomain, others: readonly FailureDomain[]): number {
  let crowd = 0
  for (const other of others) {
    if (rack !== '' && other.rack === rack) crowd += SAME_RACK
    if (host !== '' && other.host === host) crowd += SAME_HOST
  }
  return crowd
}

/** The first of the candidates that share the least with `others`. */
export function leastCrowded<Broker extends FailureDomain>(
  candidates: readonly Broker[],
  others: readonly FailureDomain[],
): Broker | undefined {
  let best: Broker | undefined
  let least = Infinity
  for (const candidate of candidates) {
    const crowd = crowding(candidate, others)
    if (crowd < least) [best, least] = [candidate, crowd]
  }
  return best
}

/**
 * The replacement of one member by one candidate that lowers the crowding of a Raft group the most, or `undefined` when
 * the group satisfies the rule. Every replacement lowers the total crowding, so repeating this terminates.
 *
 * @param members in the order in which they should leave when several are equal
 * @param candidates in order of preference; none is a member
 */
export function betterSpread<Broker extends FailureDomain>(
  members: readonly Broker[],
  candidates: readonly Broker[],
): { readonly from: Broker; readonly to: Broker } | undefined {
  let best: { readonly from: Broker; readonly to: Broker } | undefined
  let bestGain = 0
  for (const from of members) {
    const others = members.filter((member) => member !== from)
    const crowd = crowding(from, others)
    const to = crowd > bestGain ? leastCrowded(candidates, others) : undefined
    if (to === undefined) continue
    const gain = crowd - crowding(to, others)
    if (gain > bestGain) [best, bestGain] = [{ from, to }, gain]
  }
  return best
}
