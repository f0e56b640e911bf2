import {
  FEATURE_LEVELS as LEVELS,
  type GroupSettingsChange,
  LEASE_SETTINGS,
  toConsumerGroupName,
  topicSettings,
} from '@sluice/domain'
import { CLIENT_TYPES } from '../entities/client-expiry.js'
import { parseRetentionChange } from '../entities/topic-settings.js'
import { PLAN_REASONS } from '../plan/plan.js'
import {
  brokerAddress,
  brokerId,
  clusterSettings,
  consumerChange,
  consumerStart,
  expirySettings,
  featureRange,
  filter,
  leaseTerms,
  mark,
  moveOrder,
  offsetReset,
  recoveredPartition,
  seen,
  retryDefaultsChange,
  someThresholds,
  topic,
  type TopicChange,
  topicChange,
} from './command-fields.js'
import {
  boolean,
  isTrue,
  listOf,
  named,
  natural,
  object,
  oneOf,
  optional,
  type Parsed,
  positive,
  type Reader,
  type Shape,
  text,
  trueOrAbsent,
  withDefault,
} from './readers.js'

export interface CommandSchema<Fields> {
  readonly read: Reader<Fields>
  levelOf(fields: Fields): number
}

/**
 * @param level the feature level that introduced the command
 * @param laterLevel the level of fields that were added later, which an older broker would ignore; 0 without them
 */
function command<S extends Shape>(
  level: number,
  shape: S,
  laterLevel?: (fields: Parsed<S>) => number,
): CommandSchema<Parsed<S>> {
  return { read: object(shape), levelOf: (fields) => Math.max(level, laterLevel?.(fields) ?? 0) }
}

const groupName = named('group', toConsumerGroupName)
const move = { groupId: positive, moveId: positive }
const drop = { groupId: positive, brokerId }
/** The client's IP address. Every broker ignores it without the feature `clientHosts`, so it needs no level. */
const host = optional(text)
/** Recorded in a topic that the command creates. Every broker ignores it without the feature `topicPurpose`, so it needs no level. */
const topicPurpose = optional(text)
/** Rejects a change that moves or revives keys. Every broker ignores it without the feature `forcedKeyMoves`, so it needs no level. */
const keepsKeys = trueOrAbsent

const settingKeys = optional(listOf(text))

/** Brokers replay stored commands, so a schema must keep accepting all that it has accepted, with the same result. */
export const COMMAND_SCHEMAS = {
  bootstrap: command(1, {
    clusterId: text,
    brokers: listOf(named('broker', object({ id: brokerId, ...brokerAddress }))),
    settings: clusterSettings,
  }),
  'raise-feature-level': command(1, { level: positive }),
  /** Raises data from before `RUNNING_LEVELS`. It ignores absent brokers, which cannot return with an older version. */
  'raise-held-level': command(1, { level: positive }),
  'change-settings': command(
    2,
    {
      deadAfterMs: someThresholds,
      rebuildAfterMs: optional(positive),
      expireAfterMs: optional(expirySettings),
      defaultRetention: optional(parseRetentionChange),
      defaultRetry: optional(retryDefaultsChange),
      requiresTransactScope: optional(boolean),
    },
    ({ rebuildAfterMs, expireAfterMs, defaultRetention, defaultRetry, requiresTransactScope }) =>
      Math.max(
        ifSet(rebuildAfterMs, LEVELS.rebuildDelay),
        ifSet(expireAfterMs, LEVELS.clientExpiry),
        ifSet(defaultRetention, LEVELS.ackedRetention),
        ifSet(defaultRetry, LEVELS.defaultRetry),
        ifSet(requiresTransactScope, LEVELS.transactionScope),
      ),
  ),

  'add-broker': command(1, { ...brokerAddress, features: optional(featureRange) }),
  'update-broker': command(
    1,
    {
      id: brokerId,
      ...brokerAddress,
      rack: optional(text),
      features: optional(featureRange),
      kafka: optional(listOf(object({ name: text, host: text, port: positive }))),
    },
    ({ kafka }) => ifSet(kafka, LEVELS.kafka),
  ),
  'set-broker-state': command(2, {
    brokerId,
    state: oneOf(['joining', 'active', 'maintenance', 'removing', 'evicted']),
  }),
  /** Rejected while the broker has replicas. */
  'remove-broker': command(2, { brokerId }),

  'create-topic': command(
    1,
    {
      topic,
      partitions: positive,
      replicationFactor: optional(positive),
      ...topicChange,
      topicPurpose,
      // The request has passed no count, or no setting at all. Every broker ignores both without the feature `topicLayout`.
      hasDefaultCount: trueOrAbsent,
      isImplicit: trueOrAbsent,
    },
    topicChangeLevel,
  ),
  /** Applies what was never set in the topic whose first partition has `groupId`. It shortens a retention only with `isEmpty`. */
  'fill-topic': command(LEVELS.unsetTopicSettings, {
    topic,
    groupId: positive,
    partitions: optional(positive),
    replicationFactor: optional(positive),
    growth: topicChange.growth,
    growthMax: topicChange.growthMax,
    settings: topicChange.settings,
    isEmpty: trueOrAbsent,
  }),
  /** Precedes the first message that is placed by a topic's `keyPartitions`, which then never change. Idempotent. */
  'fix-key-partitions': command(LEVELS.topicLayout, { topic }),
  /** With `ifMissing`, it applies only those of `settings` and `growthMax` that were never set. */
  'alter-topic': command(
    2,
    {
      topic,
      replicationFactor: optional(positive),
      ...topicChange,
      ifMissing: trueOrAbsent,
      /** Checks and records a count, which further commands then reach. */
      partitions: optional(positive),
      keepsKeys,
    },
    (change) =>
      Math.max(
        topicChangeLevel(change),
        ifSet(change.replicationFactor, LEVELS.replicationChange),
        ifSet(change.ifMissing, LEVELS.ifMissing),
        ifSet(change.partitions, LEVELS.topicLayout),
      ),
  ),
  /** `groupId` identifies the topic's first partition, so that a retry cannot delete a newer topic of the same name. */
  'delete-topic': command(2, { topic, groupId: optional(positive) }, ({ groupId }) =>
    ifSet(groupId, LEVELS.retriableDeletion),
  ),
  'add-partition': command(1, { topic, expectedCount: optional(natural), keepsKeys }),
  'close-partition': command(2, { topic, expectedCount: optional(natural) }),
  /** Rejected if the topic has a consumer after `newestConsumer`, or more seeks than `seekCount`, which the proposer has not checked. */
  'remove-partition': command(
    2,
    { groupId: positive, reason: text, newestConsumer: optional(positive), seekCount: optional(positive) },
    ({ seekCount }) => (seekCount === undefined ? 0 : LEVELS.closingSeeks),
  ),
  /** Follows a seek in a closing partition, and invalidates the removals that were decided before it. */
  'note-closing-seek': command(LEVELS.closingSeeks, { topic }),
  /** With `createsTopic`, it also creates a missing topic. Idempotent. */
  'create-schedule-log': command(LEVELS.sources, { topic, createsTopic: isTrue, topicPurpose }),
  /** Creates the internal topic of Kafka's consumer groups. Idempotent. */
  'create-group-log': command(LEVELS.kafka, {}),
  /** Hides one message from all consumers, and forgets the erased offsets before `logStart`. Idempotent. */
  'erase-message': command(LEVELS.erasedMessages, { groupId: positive, offset: natural, logStart: natural }),
  /** Like `erase-message`, but stores the offsets as runs. */
  'erase-messages': command(LEVELS.erasedRuns, {
    groupId: positive,
    offsets: listOf(natural),
    logStart: natural,
  }),
  /** Decides between a discard and a copy of dead letters whose group has been deleted. */
  'claim-letters': command(LEVELS.recordedDiscards, {
    groupId: positive,
    offsets: listOf(natural),
    logStart: natural,
    isDiscard: isTrue,
    isRequeue: trueOrAbsent,
  }),

  'register-producer': command(
    1,
    { topic, host, isEphemeral: trueOrAbsent, originalId: optional(positive), topicPurpose },
    ({ isEphemeral, originalId }) => ifSet(isEphemeral ?? originalId, LEVELS.clientExpiry),
  ),
  'register-consumer': command(
    1,
    {
      topic,
      start: consumerStart,
      ack: oneOf(['auto', 'manual', 'each']),
      leases: (value: unknown, field: string, siblings?: Record<string, unknown>) =>
        siblings?.['ack'] === 'each' ? leaseTerms(value, field) : undefined,
      autoOffsetReset: withDefault(optional(offsetReset), 'earliest'),
      host,
      isEphemeral: trueOrAbsent,
      /** With the start `group`. */
      predecessorId: optional(positive),
      /** The settings in `leases` that the request has passed. */
      givenKeys: settingKeys,
    },
    ({ start, ack, leases, isEphemeral, givenKeys }) =>
      Math.max(
        ifSet(givenKeys, LEVELS.givenGroupSettings),
        ack === 'each' ? LEVELS.leasedConsumers : 0,
        groupSettingsLevel(leases ?? {}),
        leases?.order === 'fair' ? LEVELS.fairOrder : 0,
        start === 'kafka' ? LEVELS.kafkaStart : 0,
        start === 'group' ? LEVELS.groupTakeover : 0,
        ifSet(isEphemeral, LEVELS.clientExpiry),
      ),
  ),

  // The commands on registered clients are idempotent.
  /** If the group already has a consumer, the new one is removed, which is safe because no client knows its id yet. */
  'name-consumer': command(
    LEVELS.consumerGroups,
    {
      id: positive,
      topic,
      groupName,
      /** The queue's other topics. If the queue is paused, the new group is too. */
      otherTopics: optional(listOf(topic)),
    },
    ({ otherTopics }) => ifSet(otherTopics, LEVELS.queueCommands),
  ),
  /** Creates or changes a group in all of the topics, or in none. */
  'create-queue': command(
    LEVELS.queueCommands,
    {
      groupName,
      topics: listOf(
        object({
          topic,
          /** A consumer at its start position, which becomes the group unless the topic has one. */
          preparedId: optional(positive),
          /** The group's settings in a topic that the command may create. */
          newTerms: optional(leaseTerms),
          /** The settings in `newTerms` that the request has passed. */
          givenKeys: settingKeys,
          /** With `ifMissing`: the settings of `change` that the existing group gets, if they are still unset. */
          unsetKeys: settingKeys,
          /** With `ifMissing`: the new group does not get `retentionAckedMs`, which would delete stored messages. */
          keepsMessages: trueOrAbsent,
        }),
      ),
      start: consumerStart,
      change: consumerChange,
      /** The fixed settings that an existing group must have. */
      order: optional(text),
      filter: optional(filter),
      host,
      topicPurpose,
      /** Applies `change` to the groups that the command creates, gives the others only their `unsetKeys`, and replaces no period of a topic. */
      ifMissing: trueOrAbsent,
    },
    ({ ifMissing, topics }) =>
      Math.max(
        ifSet(ifMissing, LEVELS.ifMissing),
        ifSet(
          topics.find((one) => (one.givenKeys ?? one.unsetKeys ?? one.keepsMessages) !== undefined),
          LEVELS.givenGroupSettings,
        ),
      ),
  ),
  /** Pauses or resumes a group in all of the topics, or in none. */
  'pause-queue': command(LEVELS.queueCommands, { groupName, topics: listOf(topic), isPaused: isTrue }),
  'alter-consumer': command(
    LEVELS.consumerChanges,
    { id: positive, topic, change: consumerChange },
    ({ change }) => groupSettingsLevel(change),
  ),
  'pause-consumer': command(LEVELS.pausedConsumers, { id: positive, topic, isPaused: isTrue }),
  /** Resumes a consumer, unless a group has replaced it or is doing so. */
  'resume-unreplaced': command(LEVELS.groupSplits, { id: positive, topic }),
  /** Pauses a group for an attempt to replace it. */
  'begin-takeover': command(LEVELS.groupSplits, { id: positive, topic }),
  /** Ends that pause, unless the takeover has finished, or was active after `lastSeenAtMax`. */
  'abandon-takeover': command(LEVELS.groupSplits, { id: positive, lastSeenAtMax: natural }),
  'note-member-host': command(LEVELS.clientHosts, { id: positive, host: text }),
  deregister: command(
    LEVELS.deregistration,
    {
      actor: oneOf(CLIENT_TYPES),
      id: positive,
      topic,
      /** A client that was active after this time stays, and the result is `isActive`. */
      lastSeenAtMax: optional(natural),
      /** Retires the name of a group, whose members may still run. */
      isForced: trueOrAbsent,
    },
    ({ lastSeenAtMax, isForced }) => ifSet(lastSeenAtMax ?? isForced, LEVELS.retiredGroups),
  ),
  /** Removes those of the clients that are dead and were last active no later than `lastSeenAtMax`. */
  'remove-clients': command(LEVELS.clientExpiry, {
    type: oneOf(CLIENT_TYPES),
    ids: listOf(positive),
    lastSeenAtMax: natural,
    includesGroups: isTrue,
    cause: oneOf(['expired', 'deleted']),
  }),

  activity: command(1, { producers: listOf(seen), consumers: listOf(seen), brokers: listOf(seen) }),
  mark: command(1, { marks: listOf(named('mark', mark)) }),
  /** The clock skew of a process, such as `broker/2`, has exceeded the limit or is back within it. */
  'note-clock': command(LEVELS.clockEvents, { process: text, isWrong: isTrue, reason: text }),
  /** A coordinator has removed idle Kafka groups. */
  'note-removed-groups': command(LEVELS.groupEviction, {
    cause: oneOf(['evicted', 'expired']),
    reason: text,
  }),
  'note-aborted-transaction': command(LEVELS.kafkaTransactions, { reason: text }),
  'note-freed-id': command(LEVELS.freedIds, { reason: text }),

  /** Idempotent. */
  'create-access-key': command(LEVELS.accessKeys, {
    id: text,
    hash: text,
    scopes: listOf(text),
    name: optional(text),
    expiresAt: optional(natural),
    limit: optional(object({ perSecond: positive, burst: positive })),
  }),
  /** The cluster's last key is revoked only with `mayBeLast`. Idempotent. */
  'revoke-access-key': command(LEVELS.accessKeys, { id: text, mayBeLast: isTrue }),

  /** The first broker of `target` is the preferred leader. */
  'move-replicas': command(2, { groupId: positive, target: listOf(brokerId) }),
  /** The partition's leader reports that the Raft group has the requested members. */
  'move-done': command(2, move),
  /** The leader reports that every replica has the latest Raft configuration, so the removed brokers may return. */
  'move-settled': command(2, move),
  /** Rolls a move back. Rejected unless the move is in progress. */
  'cancel-move': command(2, move),
  /** A former replica has deleted its data. */
  'replica-dropped': command(2, drop),
  /** Combines `move-done`, `move-settled` and `replica-dropped` commands. An outdated report is ignored. */
  'report-moves': command(LEVELS.bulkMoves, {
    done: listOf(object(move)),
    settled: listOf(object(move)),
    dropped: listOf(object(drop)),
  }),

  'start-plan': command(
    2,
    {
      reason: oneOf(PLAN_REASONS),
      brokerId: optional(brokerId),
      movesAtOnce: positive,
      bytesAtOnce: optional(positive),
      moveTimeoutMs: positive,
      moves: listOf(named('move', moveOrder)),
    },
    ({ reason, bytesAtOnce }) =>
      Math.max(
        ifSet(bytesAtOnce, LEVELS.bulkMoves),
        reason === 'replicas-missing' ? LEVELS.missingReplicas : 0,
        reason === 'replicas-colocated' ? LEVELS.rackPlacement : 0,
        reason === 'replicas-surplus' ? LEVELS.replicationChange : 0,
      ),
  ),
  /** Lists the Raft groups whose moves start, are rolled back, or are abandoned because the rollback timed out. */
  'step-plan': command(2, {
    planId: positive,
    start: listOf(positive),
    undo: listOf(positive),
    giveUp: listOf(positive),
  }),
  /** Without a reason, the audit trail records an operator's request. */
  'cancel-plan': command(2, { planId: positive, reason: optional(text) }),

  // The commands of a forced recovery are idempotent.
  'begin-recovery': command(2, {
    planId: text,
    operator: text,
    /** These brokers are fenced permanently. */
    lost: listOf(brokerId),
    /** Leaves a range of ids unused, because lost log entries may have assigned them. */
    skipsIds: isTrue,
    summary: text,
  }),
  'recover-partitions': command(2, {
    planId: text,
    partitions: listOf(named('partition', recoveredPartition)),
  }),
  'end-recovery': command(2, { planId: text, summary: text }),
}

function topicChangeLevel(change: TopicChange): number {
  const { growth, growthMax, settings, fixedPartitions, trimmed, kafkaSettings } = change
  return Math.max(
    ifSet(growth ?? growthMax ?? settings, 2),
    ifSet(fixedPartitions ?? trimmed ?? kafkaSettings, LEVELS.kafka),
    // Even a null value counts, because it appears in the audit trail.
    ...topicSettings().map(({ key, level }) => ifSet(settings?.[key], level)),
  )
}

function groupSettingsLevel(settings: GroupSettingsChange): number {
  return Math.max(...LEASE_SETTINGS.map(({ key, level }) => ifSet(settings[key], level)))
}

function ifSet(value: unknown, level: number): number {
  return value === undefined ? 0 : level
}
