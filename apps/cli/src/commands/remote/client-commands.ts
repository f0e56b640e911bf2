import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { type Command, Option } from 'commander'
import { durationText } from '../../terminal/amount-text.js'
import { checksAfter, type HealthCheck } from './health-checks.js'
import { parseDuration, parseWhole } from './quantity.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'

const TYPES = ['producer', 'consumer'] as const
const EXPIRY_KINDS = ['ephemeral', ...TYPES] as const

interface FilterFlags {
  readonly type?: (typeof TYPES)[number]
  readonly topic?: string
  readonly inactive?: number
}

interface ListFlags extends FilterFlags {
  readonly status?: HealthCheck['status']
  readonly limit: number
}

interface PruneFlags extends FilterFlags {
  readonly includeGroups?: true
  readonly dryRun?: true
}

type PrunedGroup = NonNullable<ResponseOf<'deleteClients'>['groups']>[number]

type ExpiryFlags = Readonly<Partial<Record<(typeof EXPIRY_KINDS)[number], number | 'default'>>>

export function addClientCommands(program: Command, context: RemoteContext): void {
  const client = program.command('client').description('manage registered producers and consumers')
  addList(client, context)
  addPrune(client, context)
  addExpiry(client, context)
}

function addList(client: Command, context: RemoteContext): void {
  const list = withFilters(client.command('list').description('list producers and consumers'))
    .addOption(new Option('--status <status>', 'only clients with this status').choices(['alive', 'dead']))
    .option('--limit <count>', 'maximum number of clients of each type, up to 10000', parseWhole, 100)
  remoteCommand<ListFlags>(list, context, async (sluice, flags) => {
    const pages = await Promise.all(
      typesOf(flags).map((type) =>
        checksAfter(sluice, { ...flags, type }, { after: null, limit: flags.limit }),
      ),
    )
    const clients = pages.flatMap(({ rows }) => rows)
    const hasMore = pages.some(({ next }) => next !== null)
    const rows = [
      ['type', 'id', 'status', 'topic', 'group', 'ephemeral', 'last active'],
      ...clients.map(rowOf),
    ]
    printRows(context, flags, { rows, response: { clients, has_more: hasMore } })
    if (hasMore && flags.json !== true) context.say('More clients match. Add a filter, or raise --limit.')
  })
}

function rowOf({
  type,
  id,
  status,
  topic = '-',
  group = '-',
  ephemeral,
  last_seen_at,
}: HealthCheck): readonly string[] {
  return [type, String(id), status, topic, group, ephemeral ? 'yes' : 'no', last_seen_at]
}

function addPrune(client: Command, context: RemoteContext): void {
  const prune = withFilters(client.command('prune'))
    .description('delete dead producers, and dead standalone consumers with their offsets')
    .option('--include-groups', 'also delete dead consumer groups with their offsets')
    .option('--dry-run', 'count the matching clients, and delete nothing')
  remoteCommand<PruneFlags>(prune, context, async (sluice, flags) => {
    if (flags.includeGroups && flags.type === 'producer')
      throw new Error('--include-groups cannot be combined with --type producer')
    const counts: Record<string, number> = {}
    const groups: PrunedGroup[] = []
    const onGroup = (one: PrunedGroup): void => {
      groups.push(one)
      if (flags.json !== true)
        context.say(`Group ${one.group} ${flags.dryRun ? 'would be' : 'is'} deleted in ${one.topic}.`)
    }
    for (const type of typesOf(flags))
      counts[`${type}s`] = await deleteAll(sluice, { ...flags, type }, onGroup)
    const rows = Object.entries(counts).map(([name, count]) => [name, String(count)])
    printRows(context, flags, {
      rows: [['clients', flags.dryRun ? 'would be deleted' : 'deleted'], ...rows],
      response: { ...counts, ...(flags.includeGroups && { groups }), dry_run: flags.dryRun === true },
    })
  })
}

async function deleteAll(
  sluice: Sluice,
  { type, topic, inactive, includeGroups, dryRun }: PruneFlags,
  onGroup: (group: PrunedGroup) => void,
): Promise<number> {
  const body = {
    type,
    topic,
    inactive_ms: inactive,
    include_groups: includeGroups && type === 'consumer',
    dry_run: dryRun,
  }
  for (let total = 0; ;) {
    const { count, has_more, groups = [] } = await sluice.request('POST', '/clients/delete', body)
    for (const group of groups as readonly PrunedGroup[]) onGroup(group)
    total += Number(count)
    if (has_more !== true) return total
  }
}

function addExpiry(client: Command, context: RemoteContext): void {
  const parse = (text: string): number | 'default' => (text === 'default' ? text : parseDuration(text))
  const expiry = client
    .command('expiry')
    .description('show or change how long dead clients can be inactive before they are deleted')
    .option('--ephemeral <duration>', 'for ephemeral clients; "default" is 1h', parse)
    .option('--producer <duration>', 'for other producers; "default" is never', parse)
    .option('--consumer <duration>', 'for other standalone consumers; "default" is never', parse)
  remoteCommand<ExpiryFlags>(expiry, context, async (sluice, flags) => {
    const given = EXPIRY_KINDS.filter((kind) => flags[kind] !== undefined)
    const change = Object.fromEntries(
      given.map((kind) => [kind, flags[kind] === 'default' ? null : flags[kind]]),
    )
    const settings = await (given.length === 0
      ? sluice.request('GET', '/settings')
      : sluice.request('PATCH', '/settings', { expire_after_ms: change }))
    const { expire_after_ms } = settings as ResponseOf<'getSettings'>
    const rows = Object.entries(expire_after_ms).map(([kind, ms]) => [
      kind,
      ms === null ? 'never' : durationText(ms),
    ])
    printRows(context, flags, {
      rows: [['registration', 'expires after'], ...rows],
      response: { expire_after_ms },
    })
  })
}

function withFilters(command: Command): Command {
  return command
    .addOption(new Option('--type <type>', 'only clients of this type').choices(TYPES))
    .option('--topic <name>', 'only clients of this topic')
    .option(
      '--inactive <duration>',
      'only clients that have been inactive for this long, such as 7d',
      parseDuration,
    )
}

function typesOf({ type }: FilterFlags): readonly (typeof TYPES)[number][] {
  return type === undefined ? TYPES : [type]
}
