import { reportsOf, type Snapshot } from '../snapshot.js'
import type { Problem } from './problem.js'

/** Reports the missing groups that hold dedup keys. An outbox row can name one, and so can a job that precedes all groups. */
export function mistypedGroups(snapshot: Snapshot): readonly Problem[] {
  const reported = reportsOf(snapshot).flatMap(({ stats }) => stats.mistypedGroups ?? [])
  const distinct = new Map(reported.map((one) => [`${one.topic}/${one.group}`, one]))
  return Array.from(distinct.values(), ({ topic, group }) => ({
    kind: 'dedup_group_missing',
    severity: 'warning',
    summary: `Unique jobs or ticks in ${topic} wait for group ${group}, which does not exist`,
    detail: `Later jobs with their dedup keys, and later ticks, are dropped. Start that group's workers, or correct the name in the publisher or the schedule. To free the keys, create the group, and then run "sluice group delete ${group} --topic ${topic}".`,
    topic,
  }))
}
