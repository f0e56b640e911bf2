import { type Schedule, type ScheduleInfo, type Sluice, SluiceError } from '@sluice/client'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { jsonText, printable } from '../../terminal/printable.js'
import { headerOption } from './header-option.js'
import { addJobOptionFlags, givenJobOptions } from './job-option-flags.js'
import type { MessageContext } from './message-context.js'
import { parseTime } from './position.js'
import { parseDuration, parseNatural, parseWhole } from './quantity.js'
import { printRows, remoteCommand, type RemoteFlags } from './remote-command.js'
import { changedSchedule, CLEARABLE, type Clearable } from './schedule-change.js'
import { detailRows, nextTickOf, scheduleRows, valueOf, type Waiting } from './schedule-table.js'
import { counted } from '../../terminal/amount-text.js'

interface SetFlags {
  readonly cron?: string
  readonly every?: number
  readonly startAt?: number
  readonly endAt?: number
  readonly limit?: number
  readonly expiresIn?: number
  readonly timeZone?: string
  readonly missed?: 'one' | 'all' | 'none'
  readonly overlap?: 'allow' | 'skip'
  readonly group?: string
  readonly key?: string
  readonly header?: Readonly<Record<string, string>>
  readonly clear?: readonly Clearable[]
  readonly replace?: true
}

const PAGE_MAX = 1000

export function addScheduleCommands(program: Command, context: MessageContext): void {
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
    const { entries: messages, count } = await readPages(sluice, `${pathOf(topic)}/scheduled`, flags.limit)
    const rows = messages.map((one) => [nextTickOf(one), idOf(one), one.key ?? '-', valueOf(one)])
    printRows(context, flags, {
      rows: [['deliver at', 'id', 'key', 'value'], ...rows],
      response: { count, messages },
    })
    if (flags.json !== true && count > messages.length)
      context.say(`${counted(count - messages.length, 'more is', 'more are')} waiting.`)
  })

  const cancel = delayed
    .command('cancel')
    .description('cancel the delayed message that --schedule-id gave this name')
    .argument('<topic>')
    .argument('<id>')
  remoteCommand<object, [string, string]>(cancel, context, async (sluice, flags, topic, id) => {
    if (!(await sluice.cancel(topic, id)))
      throw new Error(printable(`no message with the id ${id} is waiting in topic ${topic}`))
    report(flags, { cancelled: true }, `Cancelled ${id}.`)
  })

  const time = (text: string): number => parseTime(text, context.clock.now())
  const reportSchedule = (
    flags: RemoteFlags,
    id: string,
    { deliverAt, nextRunAt, ...rest }: Schedule,
  ): void =>
    report(
      flags,
      { deliver_at: deliverAt, next_run_at: nextRunAt, ...rest },
      nextRunAt === undefined
        ? `Schedule ${id} is ${rest.state}.`
        : `The next tick of ${id} is at ${new Date(nextRunAt).toISOString()}.`,
    )

  const schedule = program
    .command('schedule')
    .description('set, list, show, pause, resume, run and delete recurring schedules')
  const set = schedule
    .command('set')
    .description(
      'publish a message at every tick of a cron expression or an interval; an existing schedule keeps the fields that you omit, except that with --cron or --every a finished one loses the bound that it reached',
    )
    .argument('<topic>', 'name of the topic, which is created if it does not exist')
    .argument('<id>')
    .argument('[message]', 'the value of each message (default: empty)')
    .option('--cron <expression>', 'when to publish, such as "0 3 * * *"')
    .addOption(
      new Option('--every <duration>', 'interval between ticks, such as 90s or 1h30m, in place of --cron')
        .argParser(parseDuration)
        .conflicts('cron'),
    )
    .option('--start-at <time>', 'earliest time of a tick, such as "2027-02-28 09:30" (local time)', time)
    .option('--end-at <time>', 'latest time of a tick', time)
    .option('--limit <number>', 'maximum number of ticks', parseNatural)
    .option('--time-zone <name>', 'IANA time zone of the expression, such as Europe/Berlin (default: UTC)')
    .addOption(
      new Option(
        '--missed <ticks>',
        'what to publish for ticks that an outage made the schedule miss; none drops only those that are a minute or more late, so after a short outage it publishes more than one does (default: one)',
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
    .option(
      '--expires-in <time>',
      'dead-letter a job that has not started this long after its tick',
      parseDuration,
    )
  addJobOptionFlags(set)
    .option('--key <text>', 'message key of each tick')
    .addOption(headerOption('header of each message, which replaces the one with the same name'))
    .option(
      '--clear <field>',
      `reset a field of the existing schedule: ${Object.keys(CLEARABLE).join(', ')}; may be repeated`,
      addCleared,
    )
    .addOption(new Option('--replace', 'reset every field that you omit').conflicts('clear'))
  remoteCommand<SetFlags, [string, string, string | undefined]>(
    set,
    context,
    async (sluice, flags, topic, id, value) => {
      const { cron, every, startAt, endAt, limit, timeZone, missed, overlap, group, key } = flags
      const given = {
        cron,
        every,
        startAt,
        endAt,
        limit,
        timeZone,
        missed,
        overlap,
        group,
        key,
        value,
        headers: flags.header,
        expiresInMs: flags.expiresIn,
        ...givenJobOptions(flags),
      }
      const known = flags.replace === true ? undefined : await findSchedule(sluice, topic, id)
      const { options, notices } = changedSchedule(known, given, flags.clear ?? [], context.clock.now())
      const result = await sluice.schedule(topic, id, options)
      for (const notice of notices) context.notes.notice(notice)
      reportSchedule(flags, id, result)
    },
  )

  const list = schedule
    .command('list')
    .description('list schedules with their next and last runs')
    .argument('[topic]', 'name of the topic (default: all topics that the access key may use)')
  remoteCommand<object, [string | undefined]>(list, context, async (sluice, flags, topic) => {
    const path = `${topic === undefined ? '' : pathOf(topic)}/schedules`
    const { entries: schedules, unavailable } = await readPages(sluice, path, Infinity)
    printRows(context, flags, { rows: scheduleRows(schedules), response: { schedules } })
    if (unavailable.length > 0)
      throw new Error(`the schedules of these topics are unavailable: ${unavailable.join(', ')}`)
  })

  const show = schedule
    .command('show')
    .description('show a schedule with its whole value, its message key and its headers')
    .argument('<topic>')
    .argument('<id>')
  remoteCommand<object, [string, string]>(show, context, async (sluice, flags, topic, id) => {
    const { entries } = await readPages(sluice, `${pathOf(topic)}/schedules`, 1, { schedule_id: id })
    const [found] = entries
    if (found === undefined) throw new Error(printable(`topic ${topic} has no schedule with the id ${id}`))
    printRows(context, flags, { rows: detailRows(found), response: found })
  })

  for (const [action, description] of [
    ['pause', "stop a schedule's ticks until it is resumed"],
    ['resume', 'continue a paused schedule with its next regular tick'],
  ] as const) {
    const command = schedule.command(action).description(description).argument('<topic>').argument('<id>')
    remoteCommand<object, [string, string]>(command, context, async (sluice, flags, topic, id) =>
      reportSchedule(flags, id, await sluice[`${action}Schedule`](topic, id)),
    )
  }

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
  path: string,
  limit: number,
  selection: Readonly<Record<string, string>> = {},
): Promise<{
  readonly entries: readonly Waiting[]
  readonly count: number
  readonly unavailable: readonly string[]
}> {
  const unavailable: string[] = []
  const entries: Waiting[] = []
  for (let after = ''; ;) {
    const query = new URLSearchParams({
      ...selection,
      limit: String(Math.min(limit - entries.length, PAGE_MAX)),
    })
    const page = await sluice.request('GET', `${path}?${query.toString()}${after}`)
    entries.push(...((page['messages'] ?? page['schedules']) as readonly Waiting[]))
    unavailable.push(...((page['unavailable_topics'] ?? []) as readonly string[]))
    const { next, count } = page
    if (typeof next !== 'string' || entries.length >= limit)
      return { entries, count: Number(count), unavailable }
    after = `&after=${encodeURIComponent(next)}`
  }
}

async function findSchedule(sluice: Sluice, topic: string, id: string): Promise<ScheduleInfo | undefined> {
  try {
    return (await sluice.schedules(topic, { id }))[0]
  } catch (error) {
    if (error instanceof SluiceError && error.code === 'TOPIC_NOT_FOUND') return undefined
    throw error
  }
}

function addCleared(name: string, others: readonly Clearable[] = []): readonly Clearable[] {
  if (Object.hasOwn(CLEARABLE, name)) return [...others, name]
  throw new InvalidArgumentError(`It must be one of ${Object.keys(CLEARABLE).join(', ')}.`)
}

function pathOf(topic: string): string {
  return `/topics/${encodeURIComponent(topic)}`
}

function idOf({ schedule_id = '-', dedup_key }: Waiting): string {
  return dedup_key === undefined ? schedule_id : `key:${dedup_key}`
}
