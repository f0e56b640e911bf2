import type { SharedRetentionKey } from '../../entities/entities.js'
import { periodMsIn, withPeriodIn } from '../../entities/group-periods.js'
import { withOverride } from '../../entities/own-retention.js'
import type { ClusterTables } from '../tables.js'
import { sharersOf } from './effective-retention.js'
import type { RetentionEdit } from './retention-edit.js'

/**
 * Turns a topic's retention off for all groups, until a request passes a period again. Groups share their finished
 * messages, so all periods of those return together. Each group's dead-letter period returns only with its own request.
 */
export function removeRetention(
  tables: ClusterTables,
  edit: RetentionEdit,
  name: string,
  key: SharedRetentionKey,
): void {
  edit.changeTopic(name, key, (topic) =>
    withOverride(topic, key, key === 'retentionAckedMs' ? 'removed' : undefined),
  )
  if (key === 'retentionAckedMs') return
  const hasOrphans = tables.topics.get(name)!.orphanedLetters !== undefined
  edit.protectOrphans(name, { isUnlimited: hasOrphans })
  for (const owner of sharersOf(tables.consumers, name, key))
    if (periodMsIn(owner, name, key) !== undefined)
      edit.putConsumer(withPeriodIn(owner, name, key, undefined))
}
