import { type Sluice, SluiceError } from '@sluice/client'
import { type AskParts, askBroker, type PartitionStatus } from './broker-status.js'
import { addressOf, type BrokerView, listBrokers } from './broker-view.js'
import { isOver, newestPlan, type Plan } from './plan-progress.js'

/** A partition, by the newest of its replicas. */
interface PartitionView {
  readonly name: string
  /** null when none of the replicas that answer knows of one. */
  readonly leader: number | null
  readonly messages: number
  /** Offset of the next message. */
  readonly end: number
}

/** How many messages a consumer group has left of a topic. */
interface GroupView {
  readonly group: string
  readonly topic: string
  readonly lag: number
}

export interface ClusterView {
  /** Milliseconds since 1970. */
  readonly at: number
  readonly brokers: readonly BrokerView[]
  readonly partitions: readonly PartitionView[]
  readonly groups: readonly GroupView[]
  /** The plan by which replicas move now; null when none runs. */
  readonly plan: Plan | null
}

/** The lag of more groups would take too many calls each time. */
const GROUPS_MAX = 50

/** Asks the cluster, and every broker for its replicas. */
export async function lookAtCluster(sluice: Sluice, parts: AskParts): Promise<ClusterView> {
  const at = parts.clock.now()
  const [brokers, groups, plan] = await Promise.all([
    listBrokers(sluice),
    groupViews(sluice),
    runningPlan(sluice),
  ])
  const answers = await Promise.all(
    brokers.flatMap((broker) => (broker.version === null ? [] : [askBroker(addressOf(broker), parts)])),
  )
  const replicas = answers.flatMap((answer) => (typeof answer === 'string' ? [] : answer.status.partitions))
  return { at, brokers, partitions: partitionViews(replicas), groups, plan }
}

/** Those without a leader come first. */
export function partitionViews(replicas: readonly PartitionStatus[]): readonly PartitionView[] {
  const newest = new Map<string, PartitionStatus>()
  for (const replica of replicas) {
    const known = newest.get(replica.name)
    // Of the replicas of one term, one that knows the leader tells more than one that does not yet.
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
    const answers = await Promise.all(
      [...names]
        .slice(0, GROUPS_MAX)
        .map((name) => sluice.request('GET', `/groups/${encodeURIComponent(name)}`)),
    )
    return answers.flatMap(({ group, topics }) =>
      (topics as readonly { readonly topic: string; readonly lag: number }[]).map(({ topic, lag }) => ({
        group: String(group),
        topic,
        lag,
      })),
    )
  } catch (error) {
    // A cluster at an earlier feature level has no groups, and one may be removed between the calls.
    if (error instanceof SluiceError) return []
    throw error
  }
}
