/** Feature levels that a build can run in. */
export interface FeatureRange {
  readonly min: number
  readonly max: number
}

/**
 * The feature levels of this build. A cluster is at one level; what came with a higher one is refused until
 * every broker can do it and an operator has raised the level, so that until then a broker can go back to the
 * version before. The lowest never rises: a cluster whose level was never raised runs every later version.
 */
export const FEATURES: FeatureRange = { min: 2, max: 5 }

/** From here on snapshots of partitions may come without their batches, which brokers get from each other. */
export const HEAD_SNAPSHOTS_LEVEL = 3

/**
 * From here on the audit trail has every step of plans and moves, and who asked for it. Below it, it says what the
 * version before says: the state that commands make is the same in both.
 */
export const DETAILED_AUDIT_LEVEL = 3

/** From here on a plan gives partitions the replicas that they lack, whatever the reason. */
export const MISSING_REPLICAS_LEVEL = 3

/** From here on a sign of life puts right what a clock that ran ahead has noted of when somebody was seen. */
export const CLOCKS_SET_LEVEL = 3

/** From here on the deletion of a topic names which one is meant, so that it can be repeated. */
export const REPEATED_DELETION_LEVEL = 3

/** From here on consumers may acknowledge each message by itself. */
export const LEASED_CONSUMERS_LEVEL = 4

/** From here on producers and consumers can be deregistered. */
export const DEREGISTRATION_LEVEL = 4

/** From here on consumers can be paused. */
export const PAUSED_CONSUMERS_LEVEL = 4

/** From here on a topic may have a message size of its own. */
export const TOPIC_MESSAGE_SIZE_LEVEL = 4

/** From here on brokers may answer when a partition's leader has a message, and a topic may ask for that. */
export const LEADER_ACKS_LEVEL = 4

/** From here on a topic may keep the newest message of each key only. */
export const COMPACTED_TOPICS_LEVEL = 4

/** From here on consumers can be members of a group that has a name. */
export const CONSUMER_GROUPS_LEVEL = 4

/** From here on every broker reads for streams. */
export const STREAMS_LEVEL = 4

/** From here on the audit trail says whose clock is wrong. */
export const CLOCK_EVENTS_LEVEL = 4

/** From here on leaders note in every batch when they appended it, and messages have the clock offset of their producer. */
export const APPEND_TIMES_LEVEL = 4

/** From here on there may be access keys. */
export const ACCESS_KEYS_LEVEL = 4

/** From here on new partitions are spread over racks and hosts, and a plan may have the reason `replicas-colocated`. */
export const RACK_PLACEMENT_LEVEL = 5

/** From this level on, the messages of a produce request that go to one partition share one deduplication id. */
export const SHARED_DEDUP_IDS_LEVEL = 5

/** From this level on, the settings record when the level was raised. */
export const RAISE_TIME_LEVEL = 5

/** From this level on, leased messages can be released, rejected, parked and redriven to one consumer. */
export const DELIVERY_STATES_LEVEL = 5

/** From this level on, the settings of a consumer can change. */
export const CONSUMER_CHANGES_LEVEL = 5

/** From this level on, messages may have a dedup key, and topics a window for them. */
export const DEDUP_KEYS_LEVEL = 5

/** From this level on, one dead letter can be removed from the middle of a partition. */
export const ERASED_MESSAGES_LEVEL = 5

/** What a broker says that it can; one that says nothing is of the first version. */
export const FIRST_FEATURES: FeatureRange = { min: 1, max: 1 }

export function supports({ min, max }: FeatureRange, level: number): boolean {
  return min <= level && level <= max
}

/** Undefined unless the value is a range of levels. */
export function toFeatureRange(value: unknown): FeatureRange | undefined {
  const { min, max } = (value ?? {}) as Record<string, unknown>
  if (!isLevel(min) || !isLevel(max) || min > max) return undefined
  return { min, max }
}

function isLevel(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 1
}
