export const DEFAULT_GROUP = 'workers'
/** Stands for `DEFAULT_GROUP` if the topic has it, and otherwise for all of the topic's groups. It is not a valid name. */
export const UNNAMED_GROUP = '*'

/** How long a publish wants its dedup key to reject duplicates. The order is part of an RPC. */
export const DEDUP_UNTILS = ['window', 'finished', 'removed'] as const
export type DedupUntil = (typeof DEDUP_UNTILS)[number]

/** The dedup key of a new message. Its `until` decides whether a finished job still holds the key. */
export interface WantedKey {
  readonly hash: string
  readonly until: DedupUntil
}

/** Keeps a dedup key beyond the deduplication window: while its message is delayed, or until its job has finished or is removed. */
export interface KeyHold {
  /** Set in a schedule log: when the message is due, in milliseconds since the epoch. */
  readonly dueAt?: number | undefined
  /** Set in a topic: the group that must finish the message, or `UNNAMED_GROUP`. */
  readonly group?: string | undefined
  /** The group's id, if it exists. It distinguishes a deleted group from one that has not been created yet. */
  readonly consumerId?: number | undefined
  /** The key lasts until the job is removed. */
  readonly isKept?: true | undefined
  /** Set for a schedule's tick, which is skipped while the key is held. Other released messages never are. */
  readonly isTick?: true | undefined
  /** The entry gives the key's delayed message a new due time, so it is not a duplicate. */
  readonly isMoved?: true
}

export function untilOf({ group, isKept }: KeyHold = {}): DedupUntil {
  return isKept === true ? 'removed' : group === undefined ? 'window' : 'finished'
}

/** Returns true if a finished or late job still holds its key against a publish. One with only a window follows the job's option. */
export function outlastsJob(until: DedupUntil, isKept: boolean | undefined): boolean {
  return until === 'window' ? isKept === true : until === 'removed'
}
