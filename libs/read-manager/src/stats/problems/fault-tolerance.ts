import type { ResponseOf } from '@sluice/contracts'
import { isLeaving, type MetadataState } from '@sluice/metadata'
import { type PartitionSnapshot, reportsOf, type Snapshot } from '../snapshot.js'
import { namesText } from './affected-topics.js'
import { counted } from './amount-text.js'
import type { Problem } from './problem.js'

export type FaultTolerance = ResponseOf<'getOverview'>['fault_tolerance']

/** The voters of a Raft group, of which the `missing` ones are unreachable or catching up. */
interface Voters {
  readonly voters: readonly number[]
  readonly missing: readonly number[]
}

const MACHINES_MIN = 3

/**
 * Checks that every Raft group keeps a quorum after the loss of any one machine, which means all brokers with the same
 * host, or with the same PostgreSQL server. Whatever is unknown counts against the cluster.
 * @param isCurrent true if the metadata leader has confirmed `state`
 */
export function faultToleranceOf(
  snapshot: Snapshot,
  state: MetadataState,
  isCurrent: boolean,
): FaultTolerance {
  const reasons = reasonsOf(snapshot, state, isCurrent)
  return { tolerant: reasons.length === 0, reasons }
}

export function faultToleranceProblems({ tolerant, reasons }: FaultTolerance): readonly Problem[] {
  if (tolerant) return []
  return [
    {
      kind: 'not_fault_tolerant',
      severity: 'warning',
      summary: 'The cluster cannot survive the loss of one machine',
      detail: reasons.join(' '),
    },
  ]
}

function reasonsOf(snapshot: Snapshot, state: MetadataState, isCurrent: boolean): readonly string[] {
  const running = state.brokers().filter(({ id }) => typeof snapshot.brokers.get(id) === 'object')
  const machineCount = new Set(running.filter((one) => !isLeaving(one)).map(({ host }) => host)).size
  if (machineCount < MACHINES_MIN)
    return [
      `Brokers are in service on ${counted(machineCount, 'machine', 'machines')}, but ${MACHINES_MIN} are needed.`,
    ]
  const hostById = new Map<number, string>(running.map(({ id, host }) => [id, host]))
  const survives = (voters: readonly number[], missing: readonly number[]): boolean => {
    const hosts = voters.flatMap((id) => (missing.includes(id) ? [] : (hostById.get(id) ?? [])))
    return (
      hosts.length > 0 &&
      hosts.every((lost) => 2 * hosts.filter((host) => host !== lost).length > voters.length)
    )
  }
  const claims = reportsOf(snapshot).flatMap(({ stats }) => stats.metadataGroup ?? [])
  const groups = [...claims, ...[...snapshot.partitions.values()].flatMap(configurationsOf)]
  const reasons = [
    ...databaseReasons(
      snapshot,
      groups.filter(({ voters, missing }) => survives(voters, missing)),
    ),
  ]
  if (!isCurrent || claims.length === 0)
    reasons.push('The metadata voters are unknown: they are changing, or have no leader.')
  else if (!claims.every(({ voters, missing }) => survives(voters, missing)))
    reasons.push('The metadata has too few in-sync voters on different machines.')
  const exposed = [...snapshot.partitions.values()].filter(
    (one) =>
      one.led === undefined ||
      !configurationsOf(one).every(({ voters, missing }) => survives(voters, missing)),
  )
  return [...reasons, ...partitionReasons(exposed, state)]
}

/** The target of a move becomes the Raft configuration before the metadata records that. */
function configurationsOf({ info: { replicas, move }, missing }: PartitionSnapshot): readonly Voters[] {
  return (move === undefined ? [replicas] : [replicas, move.target]).map((voters) => ({ voters, missing }))
}

/** Names the brokers whose shared PostgreSQL server would cost one of the Raft groups its quorum. */
function databaseReasons(snapshot: Snapshot, groups: readonly Voters[]): readonly string[] {
  const byServer = new Map<string, readonly number[]>()
  const reasons: string[] = []
  for (const { id, stats } of reportsOf(snapshot)) {
    const server = stats.databaseServer
    if (server === null) reasons.push(`Broker ${id} has not identified its PostgreSQL server yet.`)
    else if (server !== undefined) byServer.set(server, [...(byServer.get(server) ?? []), id])
  }
  const isUp = (id: number): boolean => typeof snapshot.brokers.get(id) === 'object'
  for (const sharing of byServer.values()) {
    const losesQuorum = ({ voters, missing }: Voters): boolean =>
      2 * voters.filter((id) => isUp(id) && !missing.includes(id) && !sharing.includes(id)).length <=
      voters.length
    if (groups.some(losesQuorum))
      reasons.push(
        `Brokers ${sharing.join(', ')} share one PostgreSQL server, so they fail together. Replace them with brokers that have a server each.`,
      )
  }
  return reasons
}

function partitionReasons(exposed: readonly PartitionSnapshot[], state: MetadataState): readonly string[] {
  const isConfigured = ({ info }: PartitionSnapshot): boolean =>
    (state.topic(info.topic)?.replicationFactor ?? MACHINES_MIN) < MACHINES_MIN
  const describe = (some: readonly PartitionSnapshot[], what: string, advice: string): readonly string[] =>
    some.length === 0
      ? []
      : [
          `${counted(some.length, 'partition has', 'partitions have')} ${what}, such as ${namesText(onePerTopic(some))}. ${advice}`,
        ]
  return [
    ...describe(
      exposed.filter((one) => !isConfigured(one)),
      'too few in-sync replicas on different machines',
      'Wait for the replicas to be copied, and remove any broker that is permanently lost.',
    ),
    ...describe(
      exposed.filter(isConfigured),
      `a replication factor below ${MACHINES_MIN}`,
      'Raise the replication factor of the topic.',
    ),
  ]
}

function onePerTopic(partitions: readonly PartitionSnapshot[]): readonly string[] {
  const names = new Map<string, string>()
  for (const { info } of partitions) if (!names.has(info.topic)) names.set(info.topic, info.name)
  return [...names.values()]
}
