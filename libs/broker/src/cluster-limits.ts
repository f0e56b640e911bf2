import { type ErrorCode, scheduleLogOf } from '@sluice/domain'
import {
  type MetadataCommand,
  type MetadataResult,
  type MetadataState,
  openPartitions,
  topicsToCreate,
} from '@sluice/metadata'
import type { EnvReader } from '@sluice/service'

export const CLUSTER_LIMITS = {
  partitions: {
    setting: 'SLUICE_CLUSTER_PARTITIONS_MAX',
    code: 'PARTITION_LIMIT',
    noun: 'partitions',
    remedy: 'delete unused topics',
  },
  groups: {
    setting: 'SLUICE_CLUSTER_GROUPS_MAX',
    code: 'GROUP_LIMIT',
    noun: 'consumer groups',
    remedy: 'delete unused groups',
  },
  accessKeys: {
    setting: 'SLUICE_CLUSTER_ACCESS_KEYS_MAX',
    code: 'ACCESS_KEY_LIMIT',
    noun: 'access keys',
    remedy: 'revoke unused keys',
  },
  registrations: {
    setting: 'SLUICE_CLUSTER_REGISTRATIONS_MAX',
    code: 'REGISTRATION_LIMIT',
    noun: 'registered producers and consumers',
    remedy: 'delete dead ones with `sluice client prune`',
  },
} as const satisfies Record<string, { setting: string; code: ErrorCode; noun: string; remedy: string }>

type Resource = keyof typeof CLUSTER_LIMITS
export type Growth = readonly [Resource, count: number]
export type ClusterLimits = Readonly<Record<Resource, number>>

export function readClusterLimits(reader: EnvReader): ClusterLimits {
  return {
    // A rebalance plan that moves every partition must fit into one log entry.
    partitions: reader.integer('SLUICE_CLUSTER_PARTITIONS_MAX', { min: 1, max: 100_000, fallback: 50_000 }),
    groups: reader.integer('SLUICE_CLUSTER_GROUPS_MAX', { min: 1, max: 1_000_000, fallback: 50_000 }),
    registrations: reader.integer('SLUICE_CLUSTER_REGISTRATIONS_MAX', {
      min: 1,
      max: 5_000_000,
      fallback: 1_100_000,
    }),
    accessKeys: reader.integer('SLUICE_CLUSTER_ACCESS_KEYS_MAX', {
      min: 1,
      max: 1_000_000,
      fallback: 100_000,
    }),
  }
}

/** Returns what a command would add to the metadata. The group log is exempt, because all Kafka groups depend on it. */
export function growthsOf(state: MetadataState, command: MetadataCommand): readonly Growth[] {
  if (command.kind !== 'create-queue') {
    const growth = growthOf(state, command)
    return growth === undefined ? [] : [growth]
  }
  const { topics, groupName } = command
  const growths: readonly Growth[] = [
    ['partitions', [...topicsToCreate(state, command).values()].reduce((sum, count) => sum + count, 0)],
    ['groups', topics.filter(({ topic }) => state.consumerOfGroup(topic, groupName) === undefined).length],
  ]
  return growths.filter(([, count]) => count > 0)
}

function growthOf(state: MetadataState, command: MetadataCommand): Growth | undefined {
  const lacks = (topic: string): boolean => state.topic(topic) === undefined
  if (command.kind === 'create-topic' && lacks(command.topic)) return ['partitions', command.partitions]
  if (command.kind === 'register-producer' && lacks(command.topic)) return ['partitions', 1]
  if (command.kind === 'fill-topic') {
    const topic = state.topic(command.topic)
    const count = topic?.canRehash === true ? (command.partitions ?? 0) - topic.partitions.length : 0
    if (count > 0) return ['partitions', count]
  }
  if (command.kind === 'add-partition') {
    const topic = state.topic(command.topic)
    const count = topic && openPartitions(topic).length
    if (count !== undefined && count === (command.expectedCount ?? count)) return ['partitions', 1]
  }
  if (command.kind === 'create-schedule-log' && lacks(scheduleLogOf(command.topic))) {
    if (!lacks(command.topic)) return ['partitions', 1]
    if (command.createsTopic) return ['partitions', 2]
  }
  if (command.kind === 'name-consumer' && !state.consumerOfGroup(command.topic, command.groupName))
    return ['groups', 1]
  if (command.kind === 'create-access-key' && !state.accessKey(command.id)) return ['accessKeys', 1]
  return undefined
}

/** The share of the registration limit that ephemeral clients can always use, even if permanent ones have filled it. */
const EPHEMERAL_SHARE = 0.1

export function registrationRoom({ counts }: MetadataState, max: number, isEphemeral: boolean): number {
  const headroom = isEphemeral ? Math.ceil(max * EPHEMERAL_SHARE) - counts.ephemeral : 0
  return Math.max(max - counts.registrations, headroom)
}

/** Dead-letter topics may exceed the partition limit by a tenth, because a failed message is unfinished until it has one. */
export function deadLetterRoom(state: MetadataState, command: MetadataCommand, max: number): number {
  const addsOnlyThose =
    command.kind === 'create-queue'
      ? command.topics.every(({ topic }) => state.topic(topic) !== undefined)
      : command.kind === 'create-topic' && state.isDeadLetterTopic(command.topic)
  return addsOnlyThose ? Math.ceil(max / 10) : 0
}

export function limitRejection(state: MetadataState, resource: Resource, max: number): MetadataResult {
  const { code, noun, remedy, setting } = CLUSTER_LIMITS[resource]
  const message = `the cluster has ${state.counts[resource]} ${noun}, and the request would exceed the limit of ${max}: ${remedy}, or raise ${setting}`
  return { error: { code, message, outcome: 'no' } }
}
