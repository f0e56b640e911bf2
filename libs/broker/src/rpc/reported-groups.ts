import type { BrokerStats } from '@sluice/contracts'
import type { MetadataState } from '@sluice/metadata'

/** Maximum number of pairs of a partition and a consumer group in one response. */
const POSITIONS_MAX = 100_000
/** A group is idle after this long without a request. */
const IDLE_MS = 300_000
/** Maximum number of idle groups in brief statistics, and of their positions in the whole cluster. */
const BRIEF_MAX = { groups: 1000, positions: 10_000 }
/** Number of groups that are read between two checks of the scan's time slice. */
const GROUPS_PER_STEP = 1024

interface Selection {
  readonly isBrief: boolean
  readonly now: number
  /** The number of partitions that this broker leads, by topic. */
  readonly ledCounts: ReadonlyMap<string, number>
}

interface ReportedGroups {
  /** Consumer ids by topic. */
  readonly byTopic: ReadonlyMap<string, readonly number[]>
  readonly omitted: NonNullable<BrokerStats['groupsOmitted']>
}

/** Selects the groups for a response of STATS. The most recently active come first, so idle ones never displace them. */
export function* reportedGroups(
  state: MetadataState,
  { isBrief, now, ledCounts }: Selection,
): Generator<undefined, ReportedGroups> {
  const groups: { readonly id: number; readonly topic: string; readonly silentMs: number }[] = []
  for (const { id, topic } of [...state.groupConsumers()]) {
    groups.push({ id, topic, silentMs: now - (state.healthCheck('consumer', id)?.lastSeenAt ?? 0) })
    if (groups.length % GROUPS_PER_STEP === 0) yield
  }
  groups.sort((a, b) => a.silentMs - b.silentMs || b.id - a.id)
  const byTopic = new Map<string, number[]>()
  const omitted = { idle: 0, live: 0 }
  // These counts do not depend on leadership, so that all brokers select the same idle groups.
  const idle = { groups: 0, positions: 0 }
  let positionCount = 0
  for (const { id, topic, silentMs } of groups) {
    const isIdle = silentMs >= IDLE_MS
    positionCount += ledCounts.get(topic) ?? 0
    if (isIdle && isBrief) {
      idle.groups++
      idle.positions += state.partitionsOf(topic).length
    }
    if (
      positionCount > POSITIONS_MAX ||
      idle.groups > BRIEF_MAX.groups ||
      idle.positions > BRIEF_MAX.positions
    )
      omitted[isIdle ? 'idle' : 'live']++
    else if (byTopic.has(topic)) byTopic.get(topic)!.push(id)
    else byTopic.set(topic, [id])
  }
  return { byTopic, omitted }
}
