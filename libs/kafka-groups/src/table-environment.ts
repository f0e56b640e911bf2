import type { GroupLimits } from './group-limits.js'
import type { GroupRecord } from './group-record.js'

export type RemovalCause = 'evicted' | 'expired'

export interface TableEnvironment {
  readonly limits: GroupLimits
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number
  /** Returns the time in milliseconds since the epoch. */
  readonly date: () => number
  /** Returns the date by which something with this lifetime expires, or `undefined` while the clock is in doubt. */
  readonly expiryDate: (lifetimeMs: number) => number | undefined
  /** Returns a string that no coordinator has returned before. */
  readonly uniqueId: () => string
  /** Appends a record to the log, after all records that were passed before. */
  readonly append: (record: GroupRecord, at: number) => void
  /** Has a key for each group whose client commits without membership and is still connected. */
  readonly connected: ReadonlyMap<string, unknown>
  /** Returns a topic's id if it is a work queue. */
  readonly queueIdOf: (topic: string) => string | undefined
  readonly topicIdOf: (topic: string) => string | undefined
  /** Returns false for a topic that this broker has not heard of yet. */
  readonly isDeleted: (topicId: string) => boolean
  /** Returns 0 if the topic does not exist. */
  readonly partitionCountOf: (topic: string) => number
  /** Returns true if a principal can never authenticate again. */
  readonly isRevoked: (principalId: string) => boolean
  /** Reports groups that have lost their offsets, after the records of that were appended. */
  readonly onRemoved: (cause: RemovalCause, groups: readonly string[]) => void
}
