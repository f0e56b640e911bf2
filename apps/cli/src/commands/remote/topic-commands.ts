import { type Command, Option } from 'commander'
import { parseDuration, parseSize, parseWhole } from './quantity.js'
import { addRedriveCommand } from './redrive-command.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'

/** A topic in an answer of the API. */
interface Topic {
  readonly name: string
  readonly partitions: readonly string[]
  readonly closing: readonly string[]
  readonly replication_factor: number
  readonly retention_ms?: number
  readonly retention_bytes?: number
  readonly retention_messages?: number
  readonly retention_by_key?: true
  readonly message_bytes_max?: number
  readonly created_at: string
}

/** Commander takes `null` for no value at all. */
type Limit = number | 'none'

interface TopicFlags {
  readonly partitions?: number
  readonly replicas?: number
  readonly retention?: Limit
  readonly retentionBytes?: Limit
  readonly compacted?: 'on' | 'off'
  readonly messageBytesMax?: Limit
  readonly dedupWindow?: number
  readonly acks?: 'quorum' | 'leader'
}

export function addTopicCommands(program: Command, context: RemoteContext): void {
  const topic = program.command('topic').description('makes, lists, changes and deletes topics')
  const { say } = context

  const create = withSettings(topic.command('create').description('makes a topic').argument('<name>'))
  create.option('--replicas <number>', 'brokers that have each message (3)', parseWhole)
  remoteCommand<TopicFlags, [string]>(create, context, async (sluice, flags, name) => {
    const body = { topic_name: name, replication_factor: flags.replicas, ...settingsOf(flags) }
    const answer = await sluice.request('POST', '/topics', body)
    say(flags.json === true ? JSON.stringify(answer, null, 2) : `Topic ${name} is made.`)
  })

  const list = topic.command('list').description('lists all topics')
  remoteCommand(list, context, async (sluice, flags) => {
    const answer = await sluice.request('GET', '/topics')
    const topics = answer['details'] as readonly Topic[]
    const rows = topics.map(
      ({ name, partitions, replication_factor: replicas, created_at: made, ...rest }) => [
        name,
        String(partitions.length),
        String(replicas),
        retentionOf(rest),
        made,
      ],
    )
    printRows(context, flags, {
      rows: [['topic', 'partitions', 'replicas', 'keeps', 'made'], ...rows],
      answer,
    })
  })

  const describe = topic.command('describe').description('says what a topic is like').argument('<name>')
  remoteCommand<object, [string]>(describe, context, async (sluice, flags, name) => {
    const answer = await sluice.request('GET', pathOf(name))
    const rows = Object.entries(answer).flatMap(([field, value]) =>
      field === 'status' || field === 'message' || field === 'topic' ? [] : [[field, textOf(value)]],
    )
    printRows(context, flags, { rows, answer })
  })

  const alter = withSettings(topic.command('alter').description('changes a topic').argument('<name>'))
  remoteCommand<TopicFlags, [string]>(alter, context, async (sluice, flags, name) => {
    const answer = await sluice.request('PATCH', pathOf(name), settingsOf(flags))
    say(flags.json === true ? JSON.stringify(answer, null, 2) : `Topic ${name} is changed.`)
  })

  addRedriveCommand(topic, context)

  const remove = topic
    .command('delete')
    .description('deletes a topic with its messages, producers and consumers')
    .argument('<name>')
    .requiredOption('--confirm <name>', 'the name once more: the messages cannot be brought back')
  remoteCommand<{ readonly confirm: string }, [string]>(remove, context, async (sluice, flags, name) => {
    if (flags.confirm !== name)
      throw new Error(`--confirm says ${flags.confirm}, not ${name}: nothing was deleted`)
    const answer = await sluice.request('DELETE', pathOf(name))
    say(flags.json === true ? JSON.stringify(answer, null, 2) : `Topic ${name} is deleted.`)
  })
}

function withSettings(command: Command): Command {
  const orNone = (parse: (text: string) => number) => (text: string) => (text === 'none' ? text : parse(text))
  return command
    .option(
      '--partitions <number>',
      'partitions; messages of a key stay in one of the first ones',
      parseWhole,
    )
    .option(
      '--retention <time>',
      'deletes messages after a time such as 12h or 7d; none',
      orNone(parseDuration),
    )
    .option(
      '--retention-bytes <size>',
      'what each partition keeps at least, such as 2GiB; none',
      orNone(parseSize),
    )
    .addOption(
      new Option(
        '--retention-by-key, --compacted [state]',
        'compact the topic: keep only the newest message of each key',
      )
        .choices(['on', 'off'])
        .preset('on'),
    )
    .option('--message-bytes-max <size>', 'largest message, such as 64KiB; none', orNone(parseSize))
    .option('--dedup-window <time>', 'how long a dedup key counts, such as 1h (10m)', parseDuration)
    .addOption(
      new Option(
        '--acks <level>',
        'disks that have a message before its producer is answered: those of a majority, or of the leader only',
      ).choices(['quorum', 'leader']),
    )
}

function settingsOf(flags: TopicFlags): object {
  const { partitions, retention, retentionBytes, compacted, messageBytesMax, acks } = flags
  const field = (limit: Limit | undefined): number | null | undefined => (limit === 'none' ? null : limit)
  return {
    partitions,
    retention_ms: field(retention),
    retention_bytes: field(retentionBytes),
    retention_by_key: compacted === undefined ? undefined : compacted === 'on',
    message_bytes_max: field(messageBytesMax),
    dedup_window_ms: flags.dedupWindow,
    acks,
  }
}

function pathOf(topic: string): string {
  return `/topics/${encodeURIComponent(topic)}`
}

function retentionOf(topic: Partial<Topic>): string {
  const { retention_ms: ms, retention_bytes: bytes, retention_messages: messages } = topic
  const parts = [
    ...(ms === undefined ? [] : [`${Number((ms / 86_400_000).toFixed(2))} days`]),
    ...(bytes === undefined ? [] : [`${Number((bytes / 2 ** 20).toFixed(1))} MiB`]),
    ...(messages === undefined ? [] : [`${messages} messages`]),
    ...(topic.retention_by_key === true ? ['newest of each key'] : []),
  ]
  return parts.length === 0 ? 'everything' : parts.join(', ')
}

function textOf(value: unknown): string {
  return Array.isArray(value) ? value.join(' ') : String(value)
}
