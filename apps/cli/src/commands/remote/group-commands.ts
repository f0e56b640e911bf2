import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import type { Command } from 'commander'
import { counted } from '../../terminal/amount-text.js'
import { addGroupDefaultsCommand } from './group-defaults.js'
import { allGroupPages } from './group-pages.js'
import { escapeControls } from './escapes.js'
import { settingsFields, withGroupSettings } from './group-settings.js'
import { addStateCommands } from './group-states.js'
import {
  groupTarget,
  KAFKA_UNCHANGED,
  kafkaPathOf,
  type TargetFlags,
  withProtocol,
  withTopic,
} from './group-target.js'
import { type LeftBehind, leftBehindText } from './left-behind.js'
import { GROUP_STATS_HEADING, type GroupStats, groupStats, groupStatsCells } from './list-stats.js'
import type { MessageContext } from './message-context.js'
import { printRows, remoteCommand, type RemoteFlags } from './remote-command.js'
import { responseWarnings } from './response-warnings.js'
import { seek, type SeekFlags, withPlace } from './seek.js'
import type { SettingFlags } from './topic-flags.js'
import { lagText } from './lag-text.js'

interface GroupConsumer {
  readonly group: string
  readonly topic: string
  readonly consumer_id: number
  readonly ack: string
  readonly paused: boolean
  readonly settings: Readonly<Record<string, string | number | boolean | object>>
}

interface GroupTopic extends GroupConsumer {
  readonly replaced_by?: readonly string[]
  readonly left_behind?: LeftBehind
  readonly lag: number
  readonly partitions: readonly {
    readonly partition: string
    readonly cursor: number
    readonly end: number
    readonly lag: number
    readonly lag_is_upper_bound?: boolean | undefined
    readonly parked?: number
  }[]
  /** Present only if each partition is assigned to one member at a time. */
  readonly members?: readonly { readonly member: string; readonly partitions: readonly string[] }[]
}

type ListedGroup = Readonly<Record<'group' | 'topic' | 'ack' | 'state' | 'protocol', string>>

type TopicFlags = RemoteFlags & TargetFlags

const KAFKA_UNAVAILABLE = 'Kafka groups may be missing, because a coordinator did not respond.'

type KafkaGroupEntry = NonNullable<ResponseOf<'listGroups'>['kafka_groups']>[number]
type KafkaGroup = NonNullable<ResponseOf<'getGroup'>['kafka_group']>

export function addGroupCommands(program: Command, context: MessageContext): void {
  const group = program
    .command('group')
    .description('manage consumer groups, whose members share the messages of a topic')

  const list = group
    .command('list')
    .description('list all consumer groups with their state and lag, including Kafka groups')
  remoteCommand(list, context, (sluice, flags) => listGroups(sluice, flags, context))

  const describe = group
    .command('describe')
    .description('show the offset and lag of a group in each partition, its last request, and its settings')
    .argument('<group>')
  remoteCommand<object, [string]>(describe, context, (sluice, flags, name) =>
    describeGroup(sluice, name, flags, context),
  )

  const alter = withGroupSettings(
    withTopic(group.command('alter').description('change the settings of a group, keeping its offsets')),
  )
  remoteCommand<SettingFlags & TopicFlags, [string]>(alter, context, async (sluice, flags, name) => {
    const response = await sluice.request('PATCH', pathOf(name), {
      topic_name: flags.topic,
      ...settingsFields(flags),
    })
    printRows(context, flags, {
      rows: settingsRows(response['topics'] as readonly GroupConsumer[]),
      response,
    })
    for (const warning of responseWarnings(response)) context.notes.notice(warning)
  })

  addGroupDefaultsCommand(group, context)
  addSeekCommand(group, context)
  addStateCommands(group, context)
}

function addSeekCommand(group: Command, context: MessageContext): void {
  const command = withPlace(
    withProtocol(
      withTopic(
        group
          .command('seek')
          .description('move a group to another offset or time, to replay or skip messages'),
      ),
    ),
    context.clock,
  )
  remoteCommand<SeekFlags & TopicFlags, [string]>(command, context, async (sluice, flags, name) => {
    const { isKafka, subscriptions, hidesKafkaGroup } = await groupTarget(sluice, name, flags)
    if (subscriptions.length === 0) throw new Error(`group ${name} has no offsets to move`)
    if (subscriptions.length > 1)
      throw new Error(
        `group ${name} consumes several topics: add --topic ${subscriptions.map((one) => one.topic_name).join(' or ')}`,
      )
    if (isKafka && flags.clearCancellations === true)
      throw new Error(`Kafka group ${name} has no cancellations: remove --clear-cancellations`)
    await seek(sluice, subscriptions[0]!, flags, context, isKafka ? `${kafkaPathOf(name)}/seek` : undefined)
    if (hidesKafkaGroup && flags.json !== true) context.say(KAFKA_UNCHANGED)
  })
}

async function listGroups(sluice: Sluice, flags: RemoteFlags, context: MessageContext): Promise<void> {
  const [response, stats] = await Promise.all([
    allGroupPages(sluice, '/groups', 'kafka_groups'),
    groupStats(sluice),
  ])
  const byKey = new Map(stats.map((one) => [`${one.protocol}/${one.topic ?? '-'}/${one.group}`, one]))
  const rowOf = ({ group, topic, ack, state, protocol }: ListedGroup): string[] => {
    const found = byKey.get(`${protocol}/${topic}/${group}`)
    return [group, topic, ack, found?.state ?? state, ...groupStatsCells(found), protocol]
  }
  const own = (response['groups'] as readonly GroupConsumer[]).map(({ group, topic, ack, paused }) =>
    rowOf({ group, topic, ack, state: paused ? 'paused' : '-', protocol: 'sluice' }),
  )
  const kafka = ((response['kafka_groups'] ?? []) as readonly KafkaGroupEntry[]).flatMap(
    ({ group, topics }) =>
      (topics.length > 0 ? topics : ['-']).map((topic) =>
        rowOf({ group, topic, ack: '-', state: '-', protocol: 'kafka' }),
      ),
  )
  const rows = [['group', 'topic', 'ack', 'state', ...GROUP_STATS_HEADING, 'protocol'], ...own, ...kafka]
  printRows(context, flags, {
    rows: kafka.length > 0 ? rows : rows.map((row) => row.slice(0, -1)),
    response: { ...response, stats },
  })
  if (flags.json !== true && response['kafka_unavailable'] === true) context.say(KAFKA_UNAVAILABLE)
}

async function describeGroup(
  sluice: Sluice,
  name: string,
  flags: RemoteFlags,
  context: MessageContext,
): Promise<void> {
  const response = await sluice.request('GET', pathOf(name))
  const topics = response['topics'] as readonly GroupTopic[]
  const kafka = response['kafka_group'] as KafkaGroup | undefined
  const seen = await Promise.all(topics.map(({ consumer_id: id }) => lastSeen(sluice, id)))
  const stats = flags.json === true ? [] : await groupStats(sluice, name)
  const withSeen = topics.map((topic, i) => ({ ...topic, last_seen_at: seen[i] }))
  if (flags.json === true || topics.length > 0)
    printRows(context, flags, {
      rows: offsetRows(topics, seen, stats),
      response: { ...response, topics: withSeen },
    })
  if (flags.json === true) return
  for (const { topic, replaced_by: successors = [], left_behind: left } of topics) {
    const rest = left === undefined ? '' : ` Left behind: ${leftBehindText(left)}.`
    if (successors.length > 0) context.say(`${topic}: Replaced by ${successors.join(', ')}.${rest}`)
  }
  if (topics.length > 0) {
    context.say('')
    printRows(context, flags, { rows: settingsRows(topics), response })
  }
  if (response['kafka_unavailable'] === true) context.say(KAFKA_UNAVAILABLE)
  if (kafka === undefined) return
  if (topics.length > 0) context.say('')
  context.say(`Kafka group: ${kafka.state}, ${counted(kafka.members.length, 'member')}`)
  printRows(context, flags, { rows: kafkaOffsetRows(kafka), response })
}

/** Returns a consumer group's offsets and lag as a table. @param seen the time of its last request in each topic */
function offsetRows(
  topics: readonly GroupTopic[],
  seen: readonly string[],
  stats: readonly GroupStats[],
): readonly (readonly string[])[] {
  const activityIn = (topic: string): string =>
    stats.some((one) => one.protocol === 'sluice' && one.topic === topic && one.state === 'inactive')
      ? 'inactive'
      : 'active'
  const isShared = topics.some(({ members }) => members !== undefined)
  const rows = topics.flatMap(({ topic, partitions, paused, members = [] }, i) =>
    partitions.map(({ partition, cursor, end, parked = 0, ...lag }) => [
      partition,
      String(cursor),
      String(end),
      lagText(lag),
      paused ? 'paused' : parked > 0 ? `blocked by ${counted(parked, 'dead letter')}` : activityIn(topic),
      seen[i]!,
      ...(isShared ? [members.find((one) => one.partitions.includes(partition))?.member ?? '-'] : []),
    ]),
  )
  return [
    ['partition', 'next', 'end', 'lag', 'state', 'last active', ...(isShared ? ['member'] : [])],
    ...rows,
  ]
}

function settingsRows(consumers: readonly GroupConsumer[]): readonly (readonly string[])[] {
  const fields = new Set(consumers.flatMap(({ settings }) => Object.keys(settings)))
  return [
    ['setting', ...consumers.map(({ topic }) => topic)],
    ['ack', ...consumers.map(({ ack }) => ack)],
    ...Array.from(fields, (field) => [
      field,
      ...consumers.map(({ settings }) => settingText(settings[field] ?? '-')),
    ]),
  ]
}

function settingText(value: string | number | boolean | object): string {
  return typeof value === 'object' ? escapeControls(JSON.stringify(value)) : String(value)
}

function pathOf(group: string): string {
  return `/groups/${encodeURIComponent(group)}`
}

async function lastSeen(sluice: Sluice, consumerId: number): Promise<string> {
  const after = consumerId > 1 ? `&after=consumer/${consumerId - 1}` : ''
  const response = await sluice.request('GET', `/health-checks?type=consumer&limit=1${after}`)
  const [check] = response['health_checks'] as readonly {
    readonly id: number
    readonly last_seen_at: string
  }[]
  return check?.id === consumerId ? check.last_seen_at : 'unknown'
}

function kafkaOffsetRows({ topics, members }: KafkaGroup): string[][] {
  const owners = new Map(
    members.flatMap(({ member, partitions }) => partitions.map((name) => [name, member])),
  )
  const rows = topics.flatMap(({ partitions }) =>
    partitions.map(({ partition, index, cursor, end, lag, lag_max: lagMax }) => [
      partition,
      ...[index, cursor, end].map((value) => String(value ?? '-')),
      lagMax === undefined ? String(lag ?? '-') : `up to ${lagMax}`,
      owners.get(partition) ?? '-',
    ]),
  )
  return [['partition', 'index', 'next', 'end', 'lag', 'member'], ...rows]
}
