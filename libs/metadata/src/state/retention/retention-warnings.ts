import type { TopicSettingsChange } from '@sluice/domain'
import { durationText } from '@sluice/foundation'
import type { ConsumerInfo, GroupPeriods, SharedRetentionKey, TopicInfo } from '../../entities/entities.js'
import { GROUP_KEYS, neededMsIn, periodMsIn, SHARED_KEYS } from '../../entities/group-periods.js'
import type { MetadataState } from '../metadata-state.js'
import { appliedOwnMsOf, groupFailureRetentionMsOf } from './letter-periods.js'

export interface RetentionWarning {
  readonly code: 'RETENTION_KEPT_LONGER' | 'RETENTION_MAY_RETURN'
  readonly message: string
}

/** The most warnings in one response, and the most groups that one warning names. */
const LISTED_MAX = 10

const WORDS = {
  retentionAckedMs: {
    kept: 'finished messages',
    topicFlag: '--retention-acked',
    groupFlag: '--retention-acked',
  },
  retentionMs: { kept: 'dead letters', topicFlag: '--retention', groupFlag: '--dead-letter-retention' },
} as const

/** Returns the warnings for a request that has set a topic's retentions, if the periods of groups outlast them. */
export function topicRetentionWarnings(
  state: MetadataState,
  topic: TopicInfo,
  change: TopicSettingsChange = {},
): readonly RetentionWarning[] {
  return SHARED_KEYS.flatMap((key) => {
    const askedMs = change[key]
    if (askedMs === undefined) return []
    const holders =
      askedMs === null
        ? groupsThatHaveAsked(state, topic.name, key)
        : groupsWithLongerPeriod(state, topic.name, key, askedMs)
    if (holders.length === 0) return []
    if (askedMs === null) return [mayReturn(topic, key, holders)]
    const keptMs = topic.settings[key] ?? askedMs
    return keptMs > askedMs ? [keptLonger(topic, key, { askedMs, keptMs, holders, isOwn: false })] : []
  })
}

/** Returns the warnings for a request that has given groups periods, if a topic keeps their jobs for longer. */
export function groupRetentionWarnings(
  state: MetadataState,
  groups: readonly ConsumerInfo[],
  { retentionAckedMs, deadLetterRetentionMs }: GroupPeriods,
): readonly RetentionWarning[] {
  const warnings = new Map<string, RetentionWarning>()
  for (const group of groups) {
    const found = [
      retentionAckedMs === undefined ? undefined : finishedWarning(state, group, retentionAckedMs),
      deadLetterRetentionMs === undefined ? undefined : letterWarning(state, group, deadLetterRetentionMs),
    ]
    for (const warning of found) if (warning !== undefined) warnings.set(warning.message, warning)
    if (warnings.size >= LISTED_MAX) break
  }
  return [...warnings.values()]
}

function finishedWarning(
  state: MetadataState,
  group: ConsumerInfo,
  askedMs: number,
): RetentionWarning | undefined {
  const key = 'retentionAckedMs'
  const topic = state.topic(group.topic)
  const keptMs = topic?.settings[key] ?? askedMs
  if (topic === undefined || keptMs <= askedMs) return undefined
  const isOwn = appliedOwnMsOf(topic, key) > askedMs
  const holders = groupsWithLongerPeriod(state, topic.name, key, askedMs)
  return keptLonger(topic, key, { askedMs, keptMs, holders, isOwn })
}

/** The periods of other groups do not apply to this group's dead letters. */
function letterWarning(
  state: MetadataState,
  group: ConsumerInfo,
  askedMs: number,
): RetentionWarning | undefined {
  const topic = group.leases && state.topic(group.leases.deadLetterTopic)
  const keptMs = (topic && groupFailureRetentionMsOf(group, topic)) ?? askedMs
  if (topic === undefined || keptMs <= askedMs) return undefined
  return keptLonger(topic, 'retentionMs', { askedMs, keptMs, holders: [], isOwn: true })
}

function groupsWithLongerPeriod(
  state: MetadataState,
  topic: string,
  key: SharedRetentionKey,
  periodMs: number,
): readonly ConsumerInfo[] {
  return sharersIn(state, topic, key).filter((group) => neededMsIn(group, topic, key) > periodMs)
}

/** Includes the groups whose period the topic has replaced, because their services may still pass it. */
function groupsThatHaveAsked(
  state: MetadataState,
  topic: string,
  key: SharedRetentionKey,
): readonly ConsumerInfo[] {
  return sharersIn(state, topic, key).filter((group) => {
    const hasAsked =
      group.askedRetention?.[GROUP_KEYS[key]] !== undefined || periodMsIn(group, topic, key) !== undefined
    return hasAsked && (key === 'retentionAckedMs' || group.leases!.deadLetterTopic === topic)
  })
}

function sharersIn(state: MetadataState, topic: string, key: SharedRetentionKey): readonly ConsumerInfo[] {
  const ids = key === 'retentionAckedMs' ? state.consumersOf(topic) : state.letterOwnersOf(topic)
  return Array.from(ids, (id) => state.consumer(id)!)
}

interface Conflict {
  readonly askedMs: number
  readonly keptMs: number
  /** The groups whose periods are longer than the requested one. */
  readonly holders: readonly ConsumerInfo[]
  /** Whether the topic's own period is longer too. */
  readonly isOwn: boolean
}

function keptLonger(
  { name, orphanedLetters }: TopicInfo,
  key: SharedRetentionKey,
  { askedMs, keptMs, holders, isOwn }: Conflict,
): RetentionWarning {
  const { kept, topicFlag, groupFlag } = WORDS[key]
  const owners = [
    ...(isOwn ? ['the topic itself'] : []),
    ...(holders.length > 0 ? [groupsText(name, holders)] : []),
  ]
  const remedies = isOwn
    ? [`change the topic with alterTopic() or "sluice topic alter ${name} ${topicFlag} <time>"`]
    : []
  if (holders.length > 0)
    remedies.push(
      `lower each group's period with queue.create() or "sluice group alter <group> --topic ${key === 'retentionAckedMs' ? name : '<topic>'} ${groupFlag} <time>"`,
    )
  const hasLeft = (group: ConsumerInfo): boolean =>
    group.leases!.deadLetterTopic !== name && (periodMsIn(group, name, key) ?? 0) > askedMs
  if (key === 'retentionMs' && holders.some(hasLeft))
    remedies.push(
      'end the periods of the groups that have left the topic by removing its retention, before you set it again',
    )
  const effects =
    key === 'retentionAckedMs'
      ? []
      : [
          ...(isOwn && orphanedLetters !== undefined
            ? ['That also shortens the period for the dead letters of deleted groups.']
            : []),
          ...(holders.some(({ leases }) => leases!.deadLetterTopic !== name)
            ? ["A group's period also applies to its current dead-letter topic."]
            : []),
        ]
  const isAmbiguous = durationText(keptMs) === durationText(askedMs)
  const textOf = (ms: number): string => (isAmbiguous ? `${ms} ms` : durationText(ms))
  // The period of a group protects only its own dead letters.
  const limit = key === 'retentionMs' && !isOwn ? 'up to ' : ''
  return {
    code: 'RETENTION_KEPT_LONGER',
    message: `Topic ${name} keeps ${kept} for ${limit}${textOf(keptMs)} instead of ${textOf(askedMs)}, because a longer period is set for ${owners.join(' and for ')}. To delete them sooner, ${remedies.join(', and ')}.${effects.map((text) => ` ${text}`).join('')}`,
  }
}

function mayReturn(
  { name }: TopicInfo,
  key: SharedRetentionKey,
  holders: readonly ConsumerInfo[],
): RetentionWarning {
  return {
    code: 'RETENTION_MAY_RETURN',
    message: `Topic ${name} keeps ${WORDS[key].kept} only until a request passes a group's period again, as queue.create() may do when a service starts. That can happen for ${groupsText(name, holders)}. To keep them regardless, give the topic a long retention instead.`,
  }
}

function groupsText(topicName: string, groups: readonly ConsumerInfo[]): string {
  const names = groups
    .slice(0, LISTED_MAX)
    .map(({ groupName, topic }) => (topic === topicName ? groupName! : `${groupName!} of ${topic}`))
  const rest = groups.length > LISTED_MAX ? ` and ${groups.length - LISTED_MAX} more` : ''
  return `${groups.length === 1 ? 'group' : 'groups'} ${names.join(', ')}${rest}`
}
