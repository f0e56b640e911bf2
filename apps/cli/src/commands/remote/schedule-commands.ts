import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { type Command, Option } from 'commander'
import { jsonText, printable } from '../../terminal/printable.js'
import { shortened } from '../../terminal/text-table.js'
import { parseWhole } from './quantity.js'
import { printRows, remoteCommand, type RemoteContext, type RemoteFlags } from './remote-command.js'

type Waiting = ResponseOf<'listScheduled'>['messages'][number]

interface SetFlags {
  readonly cron: string
  readonly timeZone?: string
  readonly missed?: 'one' | 'all' | 'none'
  readonly overlap?: 'allow' | 'skip'
  readonly group?: string
  readonly key?: string
}

const PAGE_MAX = 1000

export function addScheduleCommands(program: Command, context: RemoteContext): void {
  const report = ({ json }: RemoteFlags, response: object, text: string): void =>
    context.say(json === true ? jsonText(response) : printable(text))

  const delayed = program.command('delayed').description('list and cancel delayed messages')
  const waiting = delayed
    .command('list')
    .description(
      'list the messages that are waiting, earliest first, including the next tick of each schedule',
    )
    .argument('<topic>')
    .option('--limit <number>', 'maximum number of messages to list', parseWhole, 100)
  remoteCommand<{ readonly limit: number }, [string]>(waiting, context, async (sluice, flags, topic) => {
    const { entries: messages, count } = await readPages(sluice, topic, 'scheduled', flags.limit)
    const rows = messages.map((one) => [timeOf(one), idOf(one), one.key ?? '-', valueOf(one)])
    printRows(context, flags, {
      rows: [['deliver at', 'id', 'key', 'value'], ...rows],
      response: { count, messages },
    })
    if (flags.json !== true && count > messages.length)
      context.say(`${count - messages.length} more are waiting.`)
  })

  const cancel = delayed
    .command('cancel')
    .description('cancel the message that was published with this --schedule-id')
    .argument('<topic>')
    .argument('<id>')
  remoteCommand<object, [string, string]>(cancel, context, async (sluice, flags, topic, id) => {
    if (!(await sluice.cancel(topic, id)))
      throw new Error(printable(`no message with the id ${id} is waiting in topic ${topic}`))
    report(flags, { cancelled: true }, `Cancelled ${id}.`)
  })

  const schedule = program.command('schedule').description('set, list, run and delete recurring schedules')
  const set = schedule
    .command('set')
    .description(
      'publish a message at every tick of a cron expression; replaces the schedule with the same id',
    )
    .argument('<topic>', 'name of the topic, which is created if it does not exist')
    .argument('<id>')
    .argument('[message]', 'the value of each message', '')
    .requiredOption('--cron <expression>', 'when to publish, such as "0 3 * * *"')
    .option('--time-zone <name>', 'IANA time zone of the expression, such as Europe/Berlin (default: UTC)')
    .addOption(
      new Option(
        '--missed <ticks>',
        'what to publish for ticks that an outage made the schedule miss (default: one)',
      ).choices(['one', 'all', 'none']),
    )
    .addOption(
      new Option(
        '--overlap <policy>',
        'whether to publish a tick while the previous one is unfinished (default: allow)',
      ).choices(['allow', 'skip']),
    )
    .option(
      '--group <name>',
      'consumer group for --overlap skip (default: workers if it exists, otherwise every group)',
    )
    .option('--key <text>', 'key of each message')
  remoteCommand<SetFlags, [string, string, string]>(
    set,
    context,
    async (sluice, flags, topic, id, message) => {
      const { cron, timeZone, missed, overlap, group, key } = flags
      const { deliverAt, changed, warnings } = await sluice.schedule(
        topic,
        id,
        { cron, timeZone, missed, overlap, group, key },
        message,
      )
      report(
        flags,
        { deliver_at: deliverAt, changed, warnings },
        `The next tick of ${id} is at ${new Date(deliverAt).toISOString()}.`,
      )
    },
  )

  const list = schedule.command('list').description('list the schedules of a topic').argument('<topic>')
  remoteCommand<object, [string]>(list, context, async (sluice, flags, topic) => {
    const { entries: schedules } = await readPages(sluice, topic, 'schedules', Infinity)
    const skips = schedules.some(({ overlap }) => overlap !== undefined)
    const rows = schedules.map((one) => [
      one.schedule_id!,
      one.cron!,
      one.time_zone!,
      timeOf(one),
      valueOf(one),
      ...(skips ? [one.overlap ?? 'allow', groupsOf(one)] : []),
      setByOf(one),
    ])
    const setBy = schedules.some(({ set_by }) => set_by !== undefined) ? 'set by' : ''
    printRows(context, flags, {
      rows: [
        ['id', 'cron', 'time zone', 'next tick', 'value', ...(skips ? ['overlap', 'group'] : []), setBy],
        ...rows,
      ],
      response: { schedules },
    })
  })

  const run = schedule
    .command('run')
    .description("publish a schedule's message now; the next tick does not change")
    .argument('<topic>')
    .argument('<id>')
  remoteCommand<object, [string, string]>(run, context, async (sluice, flags, topic, id) => {
    const { partition, offset, timestamp, skipped, reason } = await sluice.runSchedule(topic, id)
    const job = `job ${partition}:${offset}:${timestamp}`
    if (skipped) throw new Error(printable(`schedule ${id} was skipped, because ${reason!}`))
    report(flags, { partition, offset, timestamp }, `Published ${job}.`)
  })

  const remove = schedule
    .command('delete')
    .description('delete a schedule')
    .argument('<topic>')
    .argument('<id>')
  remoteCommand<object, [string, string]>(remove, context, async (sluice, flags, topic, id) => {
    if (!(await sluice.unschedule(topic, id)))
      throw new Error(printable(`topic ${topic} has no schedule with the id ${id}`))
    report(flags, { deleted: true }, `Deleted schedule ${id}.`)
  })
}

/** Reads up to `limit` waiting messages or schedules. `count` is the number of waiting messages in the topic. */
async function readPages(
  sluice: Sluice,
  topic: string,
  list: 'scheduled' | 'schedules',
  limit: number,
): Promise<{ readonly entries: readonly Waiting[]; readonly count: number }> {
  const entries: Waiting[] = []
  for (let after = ''; ;) {
    const query = `limit=${Math.min(limit - entries.length, PAGE_MAX)}${after}`
    const page = await sluice.request('GET', `/topics/${encodeURIComponent(topic)}/${list}?${query}`)
    entries.push(...((page['messages'] ?? page['schedules']) as readonly Waiting[]))
    const { next, count } = page
    if (typeof next !== 'string' || entries.length >= limit) return { entries, count: Number(count) }
    after = `&after=${encodeURIComponent(next)}`
  }
}

function idOf({ schedule_id = '-', dedup_key }: Waiting): string {
  return dedup_key === undefined ? schedule_id : `key:${dedup_key}`
}

function timeOf({ deliver_at }: Waiting): string {
  return new Date(deliver_at).toISOString()
}

function groupsOf({ group, awaited_groups = ['-'], unmatched }: Waiting): string {
  if (unmatched === true) return '(no filter matches)'
  if (awaited_groups.length > 0) return awaited_groups.join(', ')
  return group === undefined ? '(none exists)' : `${group} (does not exist)`
}

function setByOf({ set_by }: Waiting): string {
  const { name = '', status = 'active' } = set_by ?? {}
  return status === 'active' ? name : `${name} (${status})`
}

function valueOf({ message }: Waiting): string {
  return shortened(message ?? '(binary)')
}
