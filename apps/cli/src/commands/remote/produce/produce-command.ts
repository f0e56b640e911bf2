import type { Sluice } from '@sluice/client'
import { RateSpacer } from '@sluice/foundation'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { unescapeText } from '../escapes.js'
import { headerOption } from '../header-option.js'
import { addJobOptionFlags, givenJobFields } from '../job-option-flags.js'
import { interruption, type MessageContext } from '../message-context.js'
import { parseTime } from '../position.js'
import { parseDuration } from '../quantity.js'
import { clusterAddress, remoteCommand, type RemoteFlags } from '../remote-command.js'
import { headerWarning, withFormatWarning } from './format-warning.js'
import { addInputOptions, checkInputFlags, createReader, type InputFlags } from './input-flags.js'
import { jobIdLines } from './job-ids.js'
import { type LineFormat, parsesLines } from './message-fields.js'
import { MessageSender } from './message-sender.js'
import { fileInput, type InputReader, type ProduceInput, streamInput, textInput } from './produce-input.js'
import { nothingPublished, ProduceReport } from './produce-report.js'
import { checkLines, ProduceRun, type ProduceRunParts } from './produce-run.js'
import { ProgressLine } from '../../../terminal/progress-line.js'
import { type ResumeFlags, startPoint, stateFileOf } from './resume.js'
import { counted } from '../../../terminal/amount-text.js'

interface ProduceFlags extends RemoteFlags, ResumeFlags, InputFlags {
  readonly file?: string
  readonly key?: string
  readonly keySeparator?: string
  readonly keyField?: string
  readonly timeField?: string
  readonly dedupKey?: string
  readonly dedupUntil?: 'window' | 'finished' | 'removed'
  readonly dedupGroup?: string
  readonly delay?: number
  readonly deliverAt?: number
  readonly scheduleId?: string
  readonly expiresIn?: number
  readonly expiresAt?: number
  readonly header: Readonly<Record<string, string>>
  readonly rate: number
  readonly printIds?: true
}

/** The conventional exit code after SIGINT. */
const INTERRUPTED = 130

export function addProduceCommand(program: Command, context: MessageContext): void {
  const command = program
    .command('produce')
    .description(
      'publish the messages given as arguments, or each line, CSV row or array element of a file or of standard input',
    )
    .argument('<topic>', 'name of the topic, which is created if it does not exist')
    .argument('[message...]')
    .option(
      '--file <path>',
      'file to read, by default with one message per line; the whole file is validated before anything is sent',
    )
  addInputOptions(command)
    .option('--key <text>', 'message key for all messages, which keeps them in one partition and in order')
    .option(
      '--key-separator <text>',
      'split each line into a message key and a value at this separator (\\t is a tab)',
      parseSeparator,
    )
    .addOption(
      new Option('--key-field <name>', 'CSV column or top-level JSON field that has the key').conflicts([
        'key',
        'keySeparator',
        'json',
      ]),
    )
    .addOption(
      new Option(
        '--time-field <name>',
        'CSV column or top-level JSON field that has the timestamp, in milliseconds or ISO 8601 with a time zone',
      ).conflicts(['keySeparator', 'json', 'delay', 'deliverAt']),
    )
    .option(
      '--dedup-key <text>',
      'deduplication key for a single message; the message is skipped if the topic has a recent message with this dedup key',
    )
    .addOption(
      new Option(
        '--dedup-until <end>',
        'how long a dedup key lasts: for the deduplication window, until its job has finished, or until it is removed (default: window)',
      ).choices(['window', 'finished', 'removed']),
    )
    .option(
      '--dedup-group <name>',
      'consumer group for --dedup-until finished or removed (default: workers if it exists, otherwise every group)',
    )
    .addOption(
      new Option('--delay <time>', 'deliver each message after this delay, such as 10m')
        .argParser(parseDuration)
        .conflicts('deliverAt'),
    )
    .addOption(
      new Option(
        '--deliver-at <time>',
        'deliver the messages at this time, such as "2027-02-28 09:30" (local time)',
      ).argParser((text) => parseTime(text, context.clock.now())),
    )
    .option(
      '--schedule-id <id>',
      'name of a single delayed message, by which it can be replaced or cancelled',
    )
    .addOption(
      new Option(
        '--expires-in <time>',
        'dead-letter a job that has not started this long after it was due, such as 5m',
      )
        .argParser(parseDuration)
        .conflicts('expiresAt'),
    )
    .addOption(
      new Option(
        '--expires-at <time>',
        'dead-letter a job that has not started by this time (local time)',
      ).argParser((text) => parseTime(text, context.clock.now())),
    )
  addJobOptionFlags(command)
    .addOption(headerOption('header for all messages').default({}, 'none'))
    .addOption(
      new Option('--rate <number>', 'maximum messages per second')
        .argParser(parseRate)
        .default(Number.POSITIVE_INFINITY, 'no limit'),
    )
    .option('--print-ids', 'print the job id of each message, and write the summary to standard error')
    .option(
      '--resume',
      'continue an interrupted or killed run of the same command, without publishing duplicates',
    )
    .addOption(
      new Option(
        '--doubtful <action>',
        'with --resume: send or skip the messages that may already be stored, if the cluster cannot deduplicate them',
      ).choices(['send', 'skip']),
    )
  remoteCommand<ProduceFlags, [string, string[]]>(
    command,
    context,
    (sluice, flags, topic, texts) => produce({ sluice, flags, topic, texts, context }),
    {
      json: 'read each line or array element as a JSON object, {"value":"…","key":"…","headers":{…}}, as `consume --json` prints it',
    },
  )
}

interface ProduceCall {
  readonly sluice: Sluice
  readonly flags: ProduceFlags
  readonly topic: string
  readonly texts: readonly string[]
  readonly context: MessageContext
}

async function produce({ sluice, flags, topic, texts, context }: ProduceCall): Promise<void> {
  const { env, notes, process, clock } = context
  const format = formatOf(flags)
  const progress = new ProgressLine(process.stderr, clock)
  const notify = (text: string): void => {
    progress.clear()
    notes.notice(text)
  }
  const onHeader = headerWarning(notify)
  const input = inputOf(flags, texts, process, () => createReader(flags, onHeader))
  const stateFile = stateFileOf(input, [clusterAddress(flags, env), topic], context)
  const known = stateFile?.read()
  const start = startPoint(known, flags, clock.now())
  const signal = interruption(context)
  const hasRecords = (flags.csv ?? flags.jsonArray) === true
  const isFormatKnown = hasRecords || flags.lines === true || parsesLines(format) || texts.length > 0
  const firstPass = isFormatKnown
    ? input.blocks(signal)
    : withFormatWarning(input.blocks(signal), flags.file ?? '', notify)
  const total = input.isFile
    ? await checkLines(firstPass, format).catch((error: unknown) => {
        throw hasRecords ? nothingPublished(error) : error
      })
    : undefined
  if (known !== undefined && start === undefined)
    notes.notice(
      `publishing from the beginning; --resume would have continued after ${counted(known.storedCount, 'message')}`,
    )
  const isTyped = process.stdin.isTTY && texts.length === 0 && flags.file === undefined
  if (isTyped)
    notes.plain(`Type ${hasRecords ? 'the input' : 'one message per line'}. Press Ctrl-D to finish.`)

  const sender = new MessageSender({
    sluice,
    topic,
    producerId: start?.canDeduplicate === true ? start.state.sending?.producerId : undefined,
    signal,
    onRetry: (reason) => notify(`retrying: ${reason}`),
    onWarning: notify,
  })
  const report = new ProduceReport({ topic, total, isResumable: stateFile !== undefined, clock })
  const onProgress = (run: ProduceRun): void => {
    // A progress line would interfere with the lines that the user types.
    if (!isTyped) progress.show(() => report.progress(run))
  }
  const onStored: ProduceRunParts['onStored'] =
    flags.printIds &&
    ((places) => {
      progress.clear()
      context.say(jobIdLines(places))
    })
  const blocks = input.isFile ? input.blocks(signal) : firstPass
  const run = new ProduceRun({
    blocks,
    format,
    sender,
    rate: new RateSpacer(flags.rate, clock),
    stateFile,
    start,
    signal,
    clock,
    onProgress,
    onStored,
  })
  try {
    await run.run()
  } catch (error) {
    if (hasRecords && run.storedCount === 0 && !run.isInDoubt) throw nothingPublished(error)
    throw report.failure(run, error)
  } finally {
    progress.clear()
    // Keep the producer if a batch is in doubt, because the cluster deduplicates resent messages by producer id.
    if (!run.isInDoubt) await sender.close()
  }
  if (signal.aborted) {
    notes.plain(report.stopped(run))
    process.exitCode = INTERRUPTED
  } else if (flags.printIds === true) notes.plain(report.done(run))
  else context.say(report.done(run))
}

function formatOf(flags: ProduceFlags): LineFormat {
  const { key, keySeparator, keyField, timeField, dedupKey, header, json, delay, deliverAt, scheduleId } =
    flags
  const isDelayed = (delay ?? deliverAt) !== undefined
  if (scheduleId !== undefined && !isDelayed) throw new Error('--schedule-id needs --delay or --deliver-at')
  if (keySeparator !== undefined && (key !== undefined || json === true))
    throw new Error('--key-separator cannot be combined with --key or --json')
  if (flags.dedupUntil !== undefined && dedupKey === undefined && json !== true)
    throw new Error('--dedup-until needs --dedup-key, or --json with a dedup_key in each line')
  const dedup =
    flags.dedupUntil === 'finished' || flags.dedupUntil === 'removed'
      ? { dedup_until: flags.dedupUntil, dedup_group: flags.dedupGroup }
      : undefined
  if (flags.dedupGroup !== undefined && dedup === undefined)
    throw new Error('--dedup-group needs --dedup-until finished or removed')
  const delayFields = isDelayed
    ? { delay_ms: delay, deliver_at: deliverAt, schedule_id: scheduleId }
    : undefined
  return {
    key,
    keySeparator,
    dedupKey,
    dedup,
    delay: delayFields,
    expiry:
      (flags.expiresIn ?? flags.expiresAt) === undefined
        ? undefined
        : { expires_in_ms: flags.expiresIn, expires_at: flags.expiresAt },
    options: givenJobFields(flags),
    headers: header,
    isJson: json === true,
    keyField,
    timeField,
    isCsv: flags.csv === true,
  }
}

function inputOf(
  flags: ProduceFlags,
  texts: readonly string[],
  { stdin }: NodeJS.Process,
  reader: () => InputReader,
): ProduceInput {
  const { file, resume, doubtful, dedupKey, scheduleId } = flags
  checkInputFlags(flags, texts.length > 0)
  if (file !== undefined && texts.length > 0)
    throw new Error('--file cannot be combined with message arguments')
  if (dedupKey !== undefined && texts.length !== 1)
    throw new Error(
      '--dedup-key needs exactly one message on the command line; with --json each line can have a dedup_key',
    )
  if (scheduleId !== undefined && texts.length !== 1)
    throw new Error(
      '--schedule-id needs exactly one message on the command line, because each message would replace the previous one',
    )
  if (doubtful !== undefined && resume === undefined) throw new Error('--doubtful requires --resume')
  const input =
    file !== undefined
      ? fileInput(file, reader)
      : texts.length > 0
        ? textInput(texts)
        : streamInput(stdin, reader)
  if (resume === true && input.name === undefined)
    throw new Error(
      '--resume needs an input that can be replayed: use --file, or pipe or redirect standard input',
    )
  return input
}

function parseSeparator(text: string): string {
  const separator = unescapeText(text)
  if (separator !== '' && !/[\n\0]/.test(separator)) return separator
  throw new InvalidArgumentError('It must be a non-empty string without line breaks or NUL characters.')
}

function parseRate(text: string): number {
  const rate = Number(text)
  if (/^[0-9]+(\.[0-9]+)?$/.test(text) && rate >= 0.001 && rate <= 1e6) return rate
  throw new InvalidArgumentError('It must be a number from 0.001 to 1000000.')
}
