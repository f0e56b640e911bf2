import { spawn } from 'node:child_process'
import { fstatSync } from 'node:fs'
import { Socket } from 'node:net'
import type { Message, Sluice } from '@sluice/client'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { type GroupFilterFlag, groupFilterOf, groupFilterOption } from '../filter-option.js'
import { interruption, type MessageContext } from '../message-context.js'
import { parseTime } from '../position.js'
import { remoteCommand, type RemoteFlags } from '../remote-command.js'
import { parseStart, type StartPosition, startOf } from '../start-position.js'
import { hasField, jsonFormat, type MessageFormat, parseFormat } from './message-format.js'
import { MessageOutput } from './message-output.js'
import { TimeLimit } from './time-limit.js'
import { counted } from '../../../terminal/amount-text.js'

interface ConsumeFlags extends RemoteFlags {
  readonly from?: StartPosition
  readonly until?: number
  readonly count: number
  readonly follow: boolean
  readonly group?: string
  readonly ackOnWrite?: true
  readonly order?: 'time' | 'key' | 'fair'
  readonly filter?: GroupFilterFlag
  readonly format?: { readonly render: MessageFormat; readonly hasPriority: boolean }
}

export function addConsumeCommand(program: Command, context: MessageContext): void {
  const { clock, process } = context
  const isForTerminal = process.stdout.isTTY
  const command = program
    .command('consume')
    .description('print the messages of a topic, and follow new ones until Ctrl-C')
    .argument('<topic>')
    .option(
      '--from <position>',
      'start position: earliest (default), latest, an offset, a time such as "5m ago", kafka for the offsets of the Kafka group named by --group, or group:NAME to take over the unfinished jobs of that group',
      (text) => parseStart(text, clock.now()),
    )
    .option(
      '--until <time>',
      'stop reading each partition before its first message with this timestamp or a later one',
      (text) => parseTime(text, clock.now()),
    )
    .addOption(
      new Option('--count <number>', 'exit after this many messages')
        .argParser(parseCount)
        .default(Number.POSITIVE_INFINITY, 'no limit'),
    )
    .option('--no-follow', 'exit at the end of the topic instead of waiting for new messages')
    .addOption(
      new Option(
        '--order <order>',
        'time merges all partitions in timestamp order, which delays messages by a second; key and fair set the order of a new group',
      ).choices(['time', 'key', 'fair']),
    )
    .option(
      '--group <name>',
      'consume as a member of this consumer group, which keeps its offsets after the command exits',
    )
    .option(
      '--ack-on-write',
      'allow --group to write to a pipe without --count, although its reader may exit before it has processed the acknowledged messages',
    )
    .addOption(groupFilterOption())
    .option(
      '--format <text>',
      'output template, such as "{offset} {key}\\t{value}"; other fields are {partition}, {time}, {timestamp}, {priority} (with --group), {headers} and {header:NAME}',
      (text) => ({ render: parseFormat(text, isForTerminal), hasPriority: hasField(text, 'priority') }),
    )
  remoteCommand<ConsumeFlags, [string]>(
    command,
    context,
    (sluice, flags, topic) => consume({ sluice, flags, topic, context }),
    { json: 'print each message as one line of JSON' },
  )
}

interface ConsumeCall {
  readonly sluice: Sluice
  readonly flags: ConsumeFlags
  readonly topic: string
  readonly context: MessageContext
}

async function consume({ sluice, flags, topic, context }: ConsumeCall): Promise<void> {
  const { group, order, from, until, count, json } = flags
  const { notes, process, clock } = context
  if (json === true && flags.format !== undefined) throw new Error('--json cannot be combined with --format')
  if (group !== undefined && until !== undefined)
    throw new Error('--until cannot be combined with --group: later messages would be marked as consumed')
  if (group === undefined && flags.format?.hasPriority === true)
    throw new Error('{priority} in --format needs --group')
  if (group === undefined && from?.kind === 'kafka') throw new Error('--from kafka needs --group')
  if (from?.kind === 'group' && (group ?? from.group) === from.group)
    throw new Error(`--from group:${from.group} needs --group with the name of a new group`)
  checkPipe(flags, process.stdout)
  // Check that the topic exists first, because subscribing with a group would create it.
  const { partitions } = await sluice.request('GET', `/topics/${encodeURIComponent(topic)}`)
  if (group !== undefined && from !== undefined && from.kind !== 'group')
    await requireNewGroup(sluice, group, topic)

  const isTerminal = process.stdout.isTTY
  const format =
    json === true ? jsonFormat(isTerminal) : (flags.format?.render ?? parseFormat('{value}', isTerminal))
  const output = new MessageOutput(process.stdout)
  const limit = until === undefined ? undefined : new TimeLimit(until, partitions as readonly string[])
  const follow = flags.follow && (limit?.follow(clock.now()) ?? true)
  const watch = new AbortController()
  if (follow !== false) watchReader(process.stdout.fd, watch.signal, () => output.close())
  const messages = sluice.subscribe(topic, {
    group,
    order,
    filter: groupFilterOf(flags.filter),
    from: from && startOf(from),
    follow,
    signal: AbortSignal.any([interruption(context), output.closed]),
    onSkipped: (partition, skipped) =>
      notes.notice(
        `${counted(skipped, 'message')} of ${partition} ${skipped === 1 ? 'was skipped: retention deleted it, or it was a dead letter that was' : 'were skipped: retention deleted them, or they were dead letters that were'} redriven or discarded`,
      ),
    onLost: (error) => notes.notice(`messages may be redelivered: ${error.message}`),
  })
  let printed = 0
  /** Prints one message. Returns false if no more messages should be printed. */
  const print = async (message: Message): Promise<boolean> => {
    if (limit?.includes(message) === false) return !limit.isReached
    await output.write(format(message))
    if (group !== undefined) await output.flush()
    if (output.closed.aborted) {
      // The message was not printed, so release it to another member without counting a delivery attempt.
      if (group !== undefined) message.release()
      return false
    }
    if (++printed === count) message.ack()
    return printed < count
  }
  try {
    for await (const message of messages) if (!(await print(message))) break
  } finally {
    watch.abort()
  }
  await output.end()
}

/** A pipe buffers hundreds of messages, and the group would complete them even if the reader never reads them. */
function checkPipe({ group, count, ackOnWrite }: ConsumeFlags, stdout: { readonly isTTY?: boolean }): void {
  if (group === undefined && ackOnWrite === true) throw new Error('--ack-on-write needs --group')
  const isPipe = stdout instanceof Socket && stdout.isTTY !== true
  if (group !== undefined && isPipe && count === Number.POSITIVE_INFINITY && ackOnWrite !== true)
    throw new Error(
      `group ${group} would complete every message that is written to the pipe, even if its reader exits early: pass --count, redirect the output to a file, or pass --ack-on-write`,
    )
}

/** Throws if the consumer group already consumes the topic, because `--from` would then be ignored. */
async function requireNewGroup(sluice: Sluice, group: string, topic: string): Promise<void> {
  const { groups } = await sluice.request('GET', '/groups')
  const isKnown = (groups as readonly { readonly group: string; readonly topic: string }[]).some(
    (one) => one.group === group && one.topic === topic,
  )
  if (isKnown)
    throw new Error(
      `group ${group} already has offsets in ${topic}, so --from does not apply; change them with \`sluice group seek ${group} --to\``,
    )
}

function parseCount(text: string): number {
  if (/^[1-9][0-9]{0,14}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a positive integer.')
}

/**
 * Detects that the reader of a pipe has exited, as after `| head`, while there is nothing to write. Node cannot poll a
 * pipe for this, but GNU `tail` can. Without GNU `tail`, the closed pipe is noticed at the next write.
 * @param signal stops watching
 */
function watchReader(descriptor: number, signal: AbortSignal, onLeft: () => void): void {
  if (signal.aborted || process.platform === 'win32' || !fstatSync(descriptor).isFIFO()) return
  const tail = spawn('tail', ['--pid', String(process.pid), '-f', '/dev/null'], {
    stdio: ['ignore', descriptor, 'ignore'],
    signal,
  })
  // An error is expected when `signal` aborts or `tail` is not installed.
  tail.on('error', () => undefined)
  tail.on('exit', (_code, endedBy) => {
    if (endedBy === 'SIGPIPE') onLeft()
  })
  tail.unref()
}
