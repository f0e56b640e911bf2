import {
  type BulkJobsOptions,
  type CancelledJobs,
  type DiscardedJobs,
  type RetriedJobs,
  type Sluice,
  SluiceError,
} from '@sluice/client'
import { type Command, Option } from 'commander'
import { isConfirmed } from '../../../terminal/confirmation.js'
import { printable } from '../../../terminal/printable.js'
import { interruption, type MessageContext } from '../message-context.js'
import { parseWhole } from '../quantity.js'
import { printRows, remoteCommand, type RemoteFlags } from '../remote-command.js'
import { EXIT } from './job-outcome.js'
import { otherGroupsText } from './job-text.js'
import { criteriaOf, SEARCH_FLAGS, type SearchFlags, withSearch } from './search-options.js'

const CANCELLED_STATES = ['delayed', 'waiting', 'active', 'retrying'] as const
const RETRIED_STATES = ['retrying', 'failed'] as const
export const DISCARDED_STATES = ['completed', 'failed'] as const
const PROGRESS_GAP_MS = 2000

interface BulkFlags<State> extends RemoteFlags, SearchFlags {
  readonly group: string
  readonly all?: true
  readonly limit?: number
  readonly keep?: number
  readonly state?: readonly State[]
  readonly dryRun?: true
  readonly yes?: true
  readonly cursor?: string
}

interface CancelFlags extends BulkFlags<(typeof CANCELLED_STATES)[number]> {
  readonly delayed: boolean
  readonly forAllGroups?: boolean
}

type RetryFlags = BulkFlags<(typeof RETRIED_STATES)[number]>

export type DiscardedState = (typeof DISCARDED_STATES)[number]

interface DiscardFlags extends BulkFlags<DiscardedState> {
  readonly order?: 'earliest-finished'
  readonly printIds?: true
}

interface Operation<State, Counts> {
  readonly run: (options: BulkJobsOptions<State, Counts>) => Promise<Counts>
  /** Describes the counts of a dry run. */
  readonly planText: (counts: Counts) => string
  readonly doneText: (counts: Counts) => string
}

export function addBulkCommands(
  add: (name: string, description: string) => Command,
  context: MessageContext,
): void {
  const cancel = withSelection(
    add('cancel-all', 'cancel all unfinished jobs, or those that match a search'),
    CANCELLED_STATES,
  )
    .option('--no-delayed', 'keep the delayed jobs')
    .option('--for-all-groups', 'cancel the delayed jobs for every group')
    .option('--no-for-all-groups', 'cancel them for this group alone (default)')
  remoteCommand<CancelFlags, [string]>(cancel, context, (sluice, flags, topic) =>
    cancelJobs(sluice, topic, flags, context),
  )
  const retry = withSelection(
    add('retry-all', 'retry all retrying and failed jobs, or those that match a search'),
    RETRIED_STATES,
  )
  remoteCommand<RetryFlags, [string]>(retry, context, (sluice, flags, topic) =>
    retryJobs(sluice, topic, flags, context),
  )
  const discard = withSelection(
    add('discard-all', 'remove all failed or completed jobs, or those that match a search'),
    DISCARDED_STATES,
    'select the jobs in these states (default: failed)',
  )
    .option('--keep <number>', 'spare this many of the matching jobs, which have finished last', parseWhole)
    .addOption(
      new Option('--order <order>', 'make --limit select the jobs that have finished first').choices([
        'earliest-finished',
      ]),
    )
    .option('--print-ids', 'also print the ids of the discarded jobs')
  remoteCommand<DiscardFlags, [string]>(discard, context, (sluice, flags, topic) =>
    discardJobs(sluice, topic, flags, context),
  )
}

function withSelection(
  command: Command,
  states: readonly string[],
  stateText = 'select only the jobs in these states',
): Command {
  // The library accepts it with a filter that has only empty prefixes.
  const searchFlags = SEARCH_FLAGS.filter((name) => name !== 'filter')
  command.addOption(new Option('--all', "select all of the group's jobs").conflicts(searchFlags))
  return withSearch(command)
    .addOption(new Option('--state <states...>', stateText).choices(states))
    .option('--limit <number>', 'maximum number of jobs to change (default: no limit)', parseWhole)
    .option('--dry-run', 'only count the jobs')
    .option(
      '--yes',
      'do not count the jobs and ask for confirmation, which --all, --filter, --text, --search and --older-than otherwise do',
    )
    .option('--cursor <text>', 'resume an interrupted command that had the same flags')
}

async function cancelJobs(
  sluice: Sluice,
  topic: string,
  flags: CancelFlags,
  context: MessageContext,
): Promise<void> {
  const { delayed, forAllGroups } = flags
  const { text, counts } = await perform<(typeof CANCELLED_STATES)[number], CancelledJobs>(flags, context, {
    run: (options) => sluice.cancelJobs(topic, { ...options, delayed, forAllGroups }),
    planText: (plan) =>
      `Would cancel ${jobsText(plan.cancelled + plan.cancelling)} of group ${flags.group} in ${topic}.` +
      (plan.otherGroups ? ` These groups would also lose delayed jobs: ${plan.otherGroups.join(', ')}.` : ''),
    doneText: (done) => `Cancelled ${jobsText(done.cancelled)}.${otherGroupsText(done.otherGroups)}`,
  })
  const { otherGroups, ...numbers } = counts
  printRows(context, flags, {
    rows: [[text]],
    response: { ...numbers, other_groups: otherGroups },
  })
  if (counts.cancelling === 0 || flags.dryRun) return
  context.notes.failure(
    `still cancelling ${jobsText(counts.cancelling)}: a handler that has not stopped may complete its job`,
  )
  context.process.exitCode = EXIT.unfinished
}

async function retryJobs(
  sluice: Sluice,
  topic: string,
  flags: RetryFlags,
  context: MessageContext,
): Promise<void> {
  const { text, counts } = await perform<(typeof RETRIED_STATES)[number], RetriedJobs>(flags, context, {
    run: (options) => sluice.retryJobs(topic, options),
    planText: ({ retried }) => `Would retry ${jobsText(retried)} of group ${flags.group} in ${topic}.`,
    doneText: ({ retried }) => `Retried ${jobsText(retried)}.`,
  })
  printRows(context, flags, { rows: [[text]], response: counts })
  if (counts.skipped === 0 || flags.dryRun) return
  context.notes.failure(
    `skipped ${jobsText(counts.skipped)} whose message and key were deleted; redrive the dead letters instead`,
  )
  context.process.exitCode = EXIT.unknown
}

async function discardJobs(
  sluice: Sluice,
  topic: string,
  flags: DiscardFlags,
  context: MessageContext,
): Promise<void> {
  const { keep, order, printIds: returnJobs, state: states = ['failed'] } = flags
  const ranking = { order, returnJobs, ...(keep !== undefined && { keep }) }
  const { text, counts } = await perform<DiscardedState, DiscardedJobs>(flags, context, {
    run: ({ group, ...options }) => sluice.queue(topic, { group }).discardJobs({ ...options, ...ranking }),
    planText: ({ discarded }) =>
      `Would discard ${jobsText(discarded, `${states.join(' or ')} job`)} of group ${flags.group} in ${topic}.`,
    doneText: ({ discarded }) => `Discarded ${jobsText(discarded)}.`,
  })
  const { jobs, ...numbers } = counts
  const ids = jobs?.map(({ id }) => id)
  printRows(context, flags, {
    rows: [...(ids ?? []), text].map((line) => [line]),
    response: { ...numbers, job_ids: ids },
  })
  if (counts.skipped === 0 || flags.dryRun) return
  context.notes.failure(
    `skipped ${jobsText(counts.skipped)}; a search cannot judge a job whose message was deleted, a dead letter can be late, and after a split a job can belong to another group`,
  )
  context.process.exitCode = EXIT.otherState
}

/** Counts the jobs, asks for confirmation, and runs the operation. */
async function perform<State, Counts>(
  flags: BulkFlags<State>,
  context: MessageContext,
  { run, planText, doneText }: Operation<State, Counts>,
): Promise<{ readonly text: string; readonly counts: Counts }> {
  const { group, all, filter, text, search, olderThan, keep, limit, state: states, dryRun, yes } = flags
  const criteria = criteriaOf(flags)
  if ((all ?? keep) === undefined && Object.keys(criteria).length === 0)
    throw new Error(
      'select the jobs with --all, --key, --filter, --dedup-key, --text, --search or --older-than',
    )
  const selection = { group, all, limit, ...criteria, ...(states && { states }) }
  const show = progressPrinter(context)
  let { cursor } = flags
  if (
    (all ?? filter ?? text ?? search ?? olderThan ?? keep) !== undefined &&
    (dryRun ?? yes ?? cursor) === undefined
  ) {
    const plan = await run({
      ...selection,
      dryRun: true,
      onProgress: (sums) => show(`Counting: ${planText(sums)}`),
    })
    await confirm(planText(plan), context)
  }
  const textOf = dryRun ? planText : doneText
  const signal = interruption(context)
  try {
    const counts = await run({
      ...selection,
      dryRun,
      cursor,
      signal,
      onProgress(progress) {
        cursor = progress.cursor
        if (cursor !== undefined) show(textOf(progress))
      },
    })
    return { text: textOf(counts), counts }
  } catch (error) {
    if (error instanceof SluiceError) cursor = error.progress?.cursor ?? cursor
    if (cursor !== flags.cursor)
      context.notes.plain(`To resume, run the same command with --cursor ${cursor}`)
    throw signal.aborted ? new Error('interrupted before all jobs were reached') : error
  }
}

async function confirm(plan: string, { process: { stdin, stderr } }: MessageContext): Promise<void> {
  if (!stdin.isTTY) throw new Error(`${plan} Nothing was changed: pass --yes to confirm`)
  if (!(await isConfirmed(`${printable(plan)} Continue?`, stdin, stderr)))
    throw new Error('nothing was changed')
}

function progressPrinter({ clock, notes }: MessageContext): (text: string) => void {
  let printedAt = clock.monotonic()
  return (text) => {
    if (clock.monotonic() - printedAt < PROGRESS_GAP_MS) return
    printedAt = clock.monotonic()
    notes.progress(text)
  }
}

function jobsText(count: number, noun = 'job'): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
