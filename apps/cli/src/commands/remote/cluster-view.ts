import { type Sluice, SluiceError } from '@sluice/client'
import { type AskParts, askBroker, type PartitionStatus } from './broker-status.js'
import { addressOf, type BrokerView, listBrokers } from './broker-view.js'
import { isOver, newestPlan, type Plan } from './plan-progress.js'

/** A partition, as its most up-to-date replica reports it. */
interface PartitionView {
  readonly name: string
  /** Null if no reachable replica knows a leader. */
  readonly leader: number | null
  readonly messages: number
  readonly end: number
}

interface GroupView {
  readonly group: string
  readonly topic: string
  readonly lag: number
  readonly lag_is_upper_bound?: boolean | undefined
}

export interface ClusterView {
  /** Milliseconds since the epoch. */
  readonly at: number
  readonly brokers: readonly BrokerView[]
  readonly partitions: readonly PartitionView[]
  readonly groups: readonly GroupView[]
  /** The running rebalance plan. */
  readonly plan: Plan | null
}

/** Each group's lag costs one request per refresh. */
const GROUPS_MAX = 50

export async function readClusterView(sluice: Sluice, parts: AskParts): Promise<ClusterView> {
  const at = parts.clock.now()
  const [brokers, groups, plan] = await Promise.all([
    listBrokers(sluice),
    groupViews(sluice),
    runningPlan(sluice),
  ])
  const responses = await Promise.all(
    brokers.flatMap((broker) => (broker.version === null ? [] : [askBroker(addressOf(broker), parts)])),
  )
  const replicas = responses.flatMap((response) =>
    typeof response === 'string' ? [] : response.status.partitions,
  )
  return { at, brokers, partitions: partitionViews(replicas), groups, plan }
}

/** Merges replica statuses into one view per partition. Partitions without a leader are sorted first. */
export function partitionViews(replicas: readonly PartitionStatus[]): readonly PartitionView[] {
  const newest = new Map<string, PartitionStatus>()
  for (const replica of replicas) {
    const known = newest.get(replica.name)
    // Within one term, prefer a replica that already knows the leader.
    const isNewer =
      known === undefined ||
      replica.term > known.term ||
      (replica.term === known.term &&
        (known.leader === 0 || (replica.leader !== 0 && replica.end > known.end)))
    if (isNewer) newest.set(replica.name, replica)
  }
  return Array.from(newest.values(), ({ name, leader, start, end }) => ({
    name,
    leader: leader === 0 ? null : leader,
    messages: end - start,
    end,
  })).sort(
    (a, b) =>
      Number(a.leader !== null) - Number(b.leader !== null) ||
      a.name.localeCompare(b.name, 'en', { numeric: true }),
  )
}

async function runningPlan(sluice: Sluice): Promise<Plan | null> {
  const plan = await newestPlan(sluice)
  return plan === undefined || isOver(plan) ? null : plan
}

async function groupViews(sluice: Sluice): Promise<readonly GroupView[]> {
  try {
    const { groups } = await sluice.request('GET', '/groups')
    const names = new Set((groups as readonly { readonly group: string }[]).map(({ group }) => group))
    const responses = await Promise.all(
      [...names]
        .slice(0, GROUPS_MAX)
        .map((name) => sluice.request('GET', `/groups/${encodeURIComponent(name)}`)),
    )
    return responses.flatMap(({ group, topics }) =>
      (topics as readonly Omit<GroupView, 'group'>[]).map(({ topic, lag, lag_is_upper_bound }) => ({
        group: String(group),
        topic,
        lag,
        lag_is_upper_bound,
      })),
    )
  } catch (error) {
    // A group may be deleted between the requests.
    if (error instanceof SluiceError) return []
    throw error
  }
}
