import type { Clock } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { ConsumerFilters } from '../delivery/filters/consumer-filters.js'
import { missingReplicas } from '../replica/missing-replicas.js'
import { PacedScan } from '../replica/paced-scan.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { addReplicationLags } from '../replica/replication-lag.js'
import { surveyedConsumers } from './surveyed-consumers.js'

/** A consumer's lag, summed over the partitions that this broker leads. */
export interface ConsumerLag {
  unread: number
  /** The part of the lag that is leased. */
  leased: number
}

export interface Survey {
  leading: number
  following: number
  leaderless: number
  /** Number of partitions led by this broker that have an unreachable replica, or one that needs a snapshot. */
  underReplicated: number
  /** Replication lag in log entries, by follower broker id. */
  readonly behind: Map<number, number>
  readonly consumers: Map<number, ConsumerLag>
}

interface SurveysParts {
  readonly replicas: () => Iterable<PartitionReplica>
  readonly state: () => MetadataState
  readonly filters: Pick<ConsumerFilters, 'scanAhead' | 'skippedAhead'>
  readonly clock: Clock
}

export class PartitionSurveys extends PacedScan<Survey> {
  constructor(parts: SurveysParts) {
    super(parts.clock, () => scan(parts))
  }
}

function* scan({ replicas, state, filters }: SurveysParts): Generator<undefined, Survey> {
  const survey: Survey = {
    leading: 0,
    following: 0,
    leaderless: 0,
    underReplicated: 0,
    behind: new Map(),
    consumers: new Map(),
  }
  const consumers = surveyedConsumers(state())
  for (const replica of [...replicas()]) {
    addReplica(survey, replica)
    for (const id of replica.group.isLeader ? (consumers.get(replica.info.topic) ?? []) : []) {
      filters.scanAhead(replica, id)
      addLag(survey.consumers, id, replica, filters.skippedAhead(replica, id)?.count)
      yield
    }
    yield
  }
  return survey
}

function addReplica(survey: Survey, replica: PartitionReplica): void {
  const { group } = replica
  if (!group.isLeader) {
    if (group.state.leader === 0) survey.leaderless++
    else survey.following++
    return
  }
  survey.leading++
  addReplicationLags(survey.behind, replica)
  if (missingReplicas(replica).length > 0) survey.underReplicated++
}

function addLag(
  consumers: Map<number, ConsumerLag>,
  id: number,
  replica: PartitionReplica,
  skippedCount = 0,
): void {
  const lag = consumers.get(id) ?? { unread: 0, leased: 0 }
  consumers.set(id, lag)
  lag.unread += replica.consumers.countUnread(id) - skippedCount
  lag.leased += replica.consumers.countLeased(id)
}
