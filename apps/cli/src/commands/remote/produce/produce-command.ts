import type { Sluice } from '@sluice/client'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { unescapeText } from '../escapes.js'
import { interruption, type MessageContext } from '../message-context.js'
import { clusterAddress, remoteCommand, type RemoteFlags } from '../remote-command.js'
import type { LineFormat } from './message-fields.js'
import { MessageSender } from './message-sender.js'
import { Pace } from './pace.js'
import { fileInput, type ProduceInput, streamInput, textInput } from './produce-input.js'
import { ProduceReport } from './produce-report.js'
import { checkLines, ProduceRun } from './produce-run.js'
import { ProgressLine } from './progress-line.js'
import { type ResumeFlags, startPoint, stateFileOf } from './resume.js'

interface ProduceFlags extends RemoteFlags, ResumeFlags {
  readonly file?: string
  readonly key?: string
  readonly keySeparator?: string
  readonly dedupKey?: string
  readonly header: Readonly<Record<string, string>>
  readonly rate: number
}

/** As shells have it for a program that Ctrl-C ended. */
const INTERRUPTED = 130

export function addProduceCommand(program: Command, context: MessageContext): void {
  const command = program
    .command('produce')
    .description('publishes messages: those named, else each line of a file or of standard input')
    .argument('<topic>', 'is made when there is none')
    .argument('[message...]')
    .option('--file <path>', 'a text whose lines are the messages; it is checked before anything is sent')
    .option('--key <text>', 'key of all messages: they stay in one partition, in order')
    .option('--key-separator <text>', 'lines are a key, this text (\\t is a tab) and a value', parseSeparator)
    .option(
      '--dedup-key <text>',
      'for one message: it is skipped when the topic has a recent one with this key',
    )
    .option('--header <name=value>', 'header of all messages; may be repeated', addHeader, {})
    .option('--rate <number>', 'messages a second at most', parseRate, Number.POSITIVE_INFINITY)
    .option('--resume', 'goes on where the same command was interrupted or killed, without sending twice')
    .addOption(
      new Option(
        '--doubtful <what>',
        'with --resume, when it asks for it: what is done with messages that may be stored',
      ).choices(['send', 'skip']),
    )
  remoteCommand<ProduceFlags, [string, string[]]>(
    command,
    context,
    (sluice, flags, topic, texts) => produce({ sluice, flags, topic, texts, context }),
    { json: 'lines are objects: {"value":"…","key":"…","headers":{…}}, as `consume --json` writes them' },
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
  const input = inputOf(flags, texts, process)
  const stateFile = stateFileOf(input, [clusterAddress(flags, env), topic], context)
  const known = stateFile?.read()
  const start = startPoint(known, flags, clock.now())
  const signal = interruption(context)
  const total = input.isFile ? await checkLines(input.blocks(signal), format) : undefined
  if (known !== undefined && start === undefined)
    notes.notice(`everything is sent anew; --resume would have gone on behind ${known.storedCount} messages`)
  const isTyped = process.stdin.isTTY && texts.length === 0 && flags.file === undefined
  if (isTyped) notes.plain('Each line is a message; Ctrl-D ends.')

  const progress = new ProgressLine(process.stderr, clock)
  const sender = new MessageSender({
    sluice,
    topic,
    producerId: start?.isRemembered === true ? start.state.sending?.producerId : undefined,
    signal,
    onRetry: (reason) => {
      progress.clear()
      notes.notice(`tried again: ${reason}`)
    },
  })
  const report = new ProduceReport({ topic, total, isResumable: stateFile !== undefined, clock })
  const onProgress = (run: ProduceRun): void => {
    // It would stand between the lines that a person types.
    if (!isTyped) progress.show(() => report.progress(run))
  }
  const blocks = input.blocks(signal)
  const pace = new Pace(flags.rate)
  const run = new ProduceRun({ blocks, format, sender, pace, stateFile, start, signal, clock, onProgress })
  try {
    await run.run()
  } catch (error) {
    throw report.failure(run, error)
  } finally {
    progress.clear()
    // The cluster knows messages that are sent again by their producer.
    if (!run.isInDoubt) await sender.close()
  }
  if (signal.aborted) {
    notes.plain(report.stopped(run))
    process.exitCode = INTERRUPTED
  } else context.say(report.done(run))
}

function formatOf({ key, keySeparator, dedupKey, header, json }: ProduceFlags): LineFormat {
  if (keySeparator !== undefined && (key !== undefined || json === true))
    throw new Error('--key-separator cannot be combined with --key or --json')
  return { key, keySeparator, dedupKey, headers: header, isJson: json === true }
}

function inputOf(
  { file, resume, doubtful, dedupKey }: ProduceFlags,
  texts: readonly string[],
  { stdin }: NodeJS.Process,
): ProduceInput {
  if (file !== undefined && texts.length > 0)
    throw new Error('messages come from --file or from the command line, not from both')
  if (dedupKey !== undefined && texts.length !== 1)
    throw new Error(
      '--dedup-key needs exactly one message on the command line; with --json each line can have a dedup_key',
    )
  if (doubtful !== undefined && resume === undefined) throw new Error('--doubtful only goes with --resume')
  const input =
    file !== undefined ? fileInput(file) : texts.length > 0 ? textInput(texts) : streamInput(stdin)
  if (resume === true && input.name === undefined)
    throw new Error(
      '--resume needs an input that can be given again: --file, or a standard input that is no terminal',
    )
  return input
}

function parseSeparator(text: string): string {
  const separator = unescapeText(text)
  if (separator !== '' && !/[\n\0]/.test(separator)) return separator
  throw new InvalidArgumentError('It must be a text without line ends.')
}

function addHeader(text: string, others: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  const at = text.indexOf('=')
  if (at > 0) return { ...others, [text.slice(0, at)]: text.slice(at + 1) }
  throw new InvalidArgumentError('It must be a name, = and a value.')
}

function parseRate(text: string): number {
  const rate = Number(text)
  if (/^[0-9]+(\.[0-9]+)?$/.test(text) && rate >= 0.001 && rate <= 1e6) return rate
  throw new InvalidArgumentError('It must be a number from 0.001 to 1000000.')
}
