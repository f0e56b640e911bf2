import { withoutDefaultRetention } from '../../entities/own-retention.js'
import type { Change } from '../outcome.js'
import { RetentionEdit } from '../retention/retention-edit.js'
import type { ClusterTables } from '../tables.js'

/** Removes the default retention that earlier feature levels have left in dead-letter topics. No retention becomes shorter. */
export function removeLetterDefaults(tables: ClusterTables): Change {
  const edit = new RetentionEdit(tables)
  for (const topic of [...tables.topics.values()]) {
    const hasLetters =
      tables.consumers.letterOwnersOf(topic.name).size > 0 || topic.orphanedLetters !== undefined
    if (hasLetters && withoutDefaultRetention(topic) !== topic)
      edit.changeTopic(topic.name, 'retentionMs', withoutDefaultRetention)
  }
  return edit.finish()
}
