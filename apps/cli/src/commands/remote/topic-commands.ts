import type { ResponseOf } from '@sluice/contracts'
import { type Command, Option } from 'commander'
import { topicSettings } from '@sluice/domain'
import { TOPIC_STATS_HEADING, topicStats, topicStatsCells } from './list-stats.js'
import { parseWhole } from './quantity.js'
import { addRedriveCommand } from './redrive-command.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'
import { responseWarnings } from './response-warnings.js'
import { addDefaultsCommand, retentionText } from './topic-retention.js'
import { settingFieldsOf, type SettingFlags, withSettingFlags } from './topic-flags.js'

type Topic = ResponseOf<'listTopics'>['details'][number]

interface TopicFlags extends SettingFlags {
  readonly partitions?: number
  readonly replicas?: number
  readonly growth?: string
  readonly growthLimit?: number
  readonly force?: true
}

interface TopicContext extends RemoteContext {
  /** Prints a warning to standard error. */
  readonly notice: (line: string) => void
}

export function addTopicCommands(program: Command, context: TopicContext): void {
  const topic = program.command('topic').description('create, list, change and delete topics')
  const { say } = context

  const create = withSettings(
    topic
      .command('create')
      .description('create a topic, or apply the settings that an existing one was never given')
      .argument('<name>'),
  )
  remoteCommand<TopicFlags, [string]>(create, context, async (sluice, flags, name) => {
    const body = { topic_name: name, ...settingsOf(flags) }
    const response = await sluice.request('POST', '/topics', body)
    const text =
      response['created'] === false
        ? `Topic ${name} exists. Only settings that were never set can apply, so check "sluice topic describe ${name}".`
        : `Created topic ${name}.`
    say(flags.json === true ? JSON.stringify(response, null, 2) : text)
    for (const warning of responseWarnings(response)) context.notice(warning)
  })

  const list = topic.command('list').description('list all topics with their size, throughput and groups')
  remoteCommand(list, context, async (sluice, flags) => {
    const [response, stats] = await Promise.all([sluice.request('GET', '/topics'), topicStats(sluice)])
    const byName = new Map(stats.map((one) => [one.topic, one]))
    const topics = response['details'] as readonly Topic[]
    const rows = topics.map(({ name, partitions, replication_factor: factor, created_at: made, ...rest }) => [
      name,
      String(partitions.length),
      // A cluster with too few brokers stores fewer replicas than the factor asks for.
      String(Math.min(factor, byName.get(name)?.replicas ?? factor)),
      retentionText(rest),
      made,
      ...topicStatsCells(byName.get(name)),
    ])
    printRows(context, flags, {
      rows: [['topic', 'partitions', 'replicas', 'retention', 'created', ...TOPIC_STATS_HEADING], ...rows],
      response: { ...response, stats },
    })
  })

  const describe = topic
    .command('describe')
    .description('show the partitions and settings of a topic')
    .argument('<name>')
  remoteCommand<object, [string]>(describe, context, async (sluice, flags, name) => {
    const response = await sluice.request('GET', pathOf(name))
    const {
      replicas,
      kafka_partitions: indexes,
      kafka_settings: settings,
    } = response as Partial<ResponseOf<'getTopic'>>
    const shown = {
      ...(replicas && { replicas: replicas.map((one) => `${one.name}=${one.brokers.join()}`) }),
      ...(indexes && { kafka_partitions: indexes.map((one) => `${one.name}=${one.index}`) }),
    }
    const rows = Object.entries({ ...response, ...shown, ...settings }).flatMap(([field, value]) =>
      [
        'status',
        'message',
        'topic',
        'kafka_settings',
        'topic_lineage',
        'unset_settings',
        'feature_level',
      ].includes(field) ||
      (field === 'purpose' && typeof value !== 'string')
        ? []
        : [[field, textOf(value)]],
    )
    printRows(context, flags, { rows, response })
  })

  const alter = withSettings(
    topic.command('alter').description('change the settings of a topic').argument('<name>'),
  ).option(
    '--force',
    'allow a change that moves the keys of Kafka producers, or can revive old values in a compacted topic',
  )
  remoteCommand<TopicFlags, [string]>(alter, context, async (sluice, flags, name) => {
    const response = await sluice.request('PATCH', pathOf(name), { ...settingsOf(flags), force: flags.force })
    const pending =
      flags.replicas === undefined
        ? ''
        : ` Replicas are added or removed in the background, until "sluice topic describe ${name}" shows replication_settled as true.`
    say(flags.json === true ? JSON.stringify(response, null, 2) : `Updated topic ${name}.${pending}`)
    for (const warning of responseWarnings(response)) context.notice(warning)
  })

  addDefaultsCommand(topic, context)
  addRedriveCommand(topic, context)

  const remove = topic
    .command('delete')
    .description('delete a topic with its messages, producers and consumers')
    .argument('<name>')
    .requiredOption(
      '--confirm <name>',
      'the topic name again, to confirm that its messages are deleted permanently',
    )
  remoteCommand<{ readonly confirm: string }, [string]>(remove, context, async (sluice, flags, name) => {
    if (flags.confirm !== name)
      throw new Error(`--confirm ${flags.confirm} does not match the topic name ${name}: nothing was deleted`)
    const response = await sluice.request('DELETE', pathOf(name))
    say(flags.json === true ? JSON.stringify(response, null, 2) : `Deleted topic ${name}.`)
  })
}

function withSettings(command: Command): Command {
  command
    .option(
      '--partitions <number>',
      'number of partitions; keyed messages use only the partitions that the topic was created with',
      parseWhole,
    )
    .option(
      '--replicas <number>',
      'replication factor: the number of brokers that store each message (3 for a new topic)',
      parseWhole,
    )
    .addOption(
      new Option(
        '--growth <rule>',
        'when a partition is added automatically (off for a topic that is compacted or was given --partitions)',
      ).choices(['off', 'default', 'messages', 'bytes', 'rate']),
    )
    .option(
      '--growth-limit <number>',
      'messages, bytes or msg/s per partition at which the topic grows',
      parseWhole,
    )
  return withSettingFlags(command, topicSettings())
}

function settingsOf(flags: TopicFlags): object {
  const { partitions, replicas, growth, growthLimit } = flags
  return {
    partitions,
    replication_factor: replicas,
    growth,
    growth_limit: growthLimit,
    ...settingFieldsOf(flags, topicSettings()),
  }
}

function pathOf(topic: string): string {
  return `/topics/${encodeURIComponent(topic)}`
}

function textOf(value: unknown): string {
  return Array.isArray(value) ? value.join(' ') : String(value)
}
