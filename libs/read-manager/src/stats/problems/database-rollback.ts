import { reportsOf, type Snapshot } from '../snapshot.js'
import { durationText } from './amount-text.js'
import type { Problem } from './problem.js'

const RECENT_MS = 3_600_000

export function rolledBackDatabases(snapshot: Snapshot): readonly Problem[] {
  return reportsOf(snapshot).flatMap(({ id, stats: { databaseRollback } }): Problem[] =>
    databaseRollback === undefined || databaseRollback.ageMs >= RECENT_MS
      ? []
      : [
          {
            kind: 'database_rolled_back',
            severity: 'warning',
            summary: `The database of broker ${id} went back in time`,
            detail: `It was found to lack committed transactions ${durationText(databaseRollback.ageMs)} ago. The broker recovers what its log or another replica has. Run "sluice verify" to check the result. Unless you restored or emptied the database, look for a failover to an asynchronous standby, or a disk that loses writes.`,
            broker_id: id,
          },
        ],
  )
}
