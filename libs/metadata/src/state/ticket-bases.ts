import { hadFeature, ticketBaseOf, topicOfScheduleLog } from '@sluice/domain'
import type { TopicInfo } from '../entities/entities.js'
import type { ClusterTables } from './tables.js'

/** A log gains one base with each restore or forced recovery. A job is not found while it waits with a dropped base. */
const BASES_MAX = 1000

/** The bases of a schedule log that has none in the metadata. */
export const NO_TICKET_BASES: readonly number[] = [0]

/** Gives a new schedule log its only ticket base. */
export function withFirstTicketBase(tables: ClusterTables, log: TopicInfo): TopicInfo {
  return hadFeature(tables.settings.featureLevel, 'ticketBases') ? addBase(tables, log, [], '') : log
}

/**
 * Gives every schedule log a new ticket base, and returns the logs.
 *
 * That happens when the feature level is raised to 10, and at each restore or forced recovery. A log's list keeps the
 * newest 1,000 bases, and is deleted with its topic.
 * @param cause differs between any two histories that share a cluster id and the logs' entries up to this point
 */
export function renewTicketBases(tables: ClusterTables, cause: string): TopicInfo[] {
  if (!hadFeature(tables.settings.featureLevel, 'ticketBases')) return []
  return [...tables.topics.values()]
    .filter(({ name }) => topicOfScheduleLog(name) !== undefined)
    .map((log) => addBase(tables, log, log.ticketBases ?? NO_TICKET_BASES, cause))
}

function addBase(
  tables: ClusterTables,
  log: TopicInfo,
  earlier: readonly number[],
  cause: string,
): TopicInfo {
  const seed = JSON.stringify([tables.clusterId, log.name, log.partitions[0]!.groupId, log.createdAt, cause])
  const based = { ...log, ticketBases: [...earlier, ticketBaseOf(seed)].slice(-BASES_MAX) }
  tables.topics.set(log.name, based)
  return based
}
