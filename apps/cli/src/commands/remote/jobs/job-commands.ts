import { type Job, JobError, type JobStatus, type Sluice, SluiceError } from '@sluice/client'
import { type Command, Option } from 'commander'
import { jsonText, printable } from '../../../terminal/printable.js'
import type { MessageContext } from '../message-context.js'
import { parseTime } from '../position.js'
import { parseDuration, parseWhole } from '../quantity.js'
import { printRows, remoteCommand, type RemoteFlags } from '../remote-command.js'
import { addBulkCommands, DISCARDED_STATES, type DiscardedState } from './bulk-jobs.js'
import { showData } from './job-data.js'
import {
  type CountFlags,
  countJobs,
  LISTED_STATES,
  type ListFlags,
  listJobs,
  listKeys,
  parsePriorities,
} from './job-lists.js'
import { EXIT, exitCodeOf, fail, outcomeOf, outcomeText } from './job-outcome.js'
import { jobJson, otherGroupsText, statusRows } from './job-text.js'
import { withSearch } from './search-options.js'

interface JobFlags extends RemoteFlags {
  readonly group: string
  readonly dedupKey?: string
  readonly timeout?: number
  readonly forAllGroups?: boolean
  readonly state?: readonly DiscardedState[]
  readonly delay?: number
  readonly deliverAt?: number
}

interface JobCall {
  readonly sluice: Sluice
  readonly job: Job
  readonly flags: JobFlags
  readonly context: MessageContext
}

/** Twice the default lease, so that the job of a dead worker is also cancelled in time. */
const CANCEL_TIMEOUT_MS = 60_000

export function addJobCommands(program: Command, context: MessageContext): void {
  const parent = program
    .command('job')
    .description('inspect, cancel, retry and discard the jobs of a consumer group')
  const add = (name: string, description: string): Command =>
    parent
      .command(name)
      .description(description)
      .argument('<topic>')
      .option('--group <name>', 'consumer group that handles the jobs', 'workers')

  oneJobCommand(
    add('status', 'show the state, attempts, progress, last error and result of a job'),
    context,
    showStatus,
  )

  oneJobCommand(
    add('data', 'print the value of a job, in any state'),
    context,
    showData,
    'print a JSON object with the value, key and headers',
  )

  const result = add('result', 'wait until a job has finished, and print its result as JSON').option(
    '--timeout <time>',
    'maximum time to wait, such as 30s (default: no limit)',
    parseDuration,
  )
  oneJobCommand(result, context, showResult)

  const cancel = add('cancel', 'cancel a job; fails if the job finishes first')
    .option('--for-all-groups', 'cancel a delayed job for every group')
    .option('--no-for-all-groups', 'cancel it for this group alone (default)')
    .addOption(
      new Option('--timeout <time>', "maximum time to wait for an active job's handler to stop")
        .argParser(parseDuration)
        .default(CANCEL_TIMEOUT_MS, '60s'),
    )
  oneJobCommand(cancel, context, cancelJob)

  oneJobCommand(add('retry', 'end the backoff of a retrying job, or redrive a failed job'), context, retryJob)

  const discard = add(
    'discard',
    'remove a failed job and its dead letter, or a completed job and its result',
  ).addOption(
    new Option('--state <states...>', 'discard the job in these states (default: failed)').choices(
      DISCARDED_STATES,
    ),
  )
  oneJobCommand(discard, context, discardJob)

  const addMove = (name: string, description: string): Command =>
    add(name, description).option(
      '--for-all-groups',
      'move the job for every group; required if the topic has several',
    )
  oneJobCommand(addMove('promote', 'run a delayed job now'), context, (call) =>
    reportMove(call, call.job.promote({ forAllGroups: call.flags.forAllGroups }), ({ id }) => [
      [`Job ${id} is due now.`],
    ]),
  )

  const reschedule = addMove('reschedule', 'give a delayed job another due time')
    .addOption(
      new Option('--delay <time>', 'new delay from now, such as 10m')
        .argParser(parseDuration)
        .conflicts('deliverAt'),
    )
    .option('--deliver-at <time>', 'new due time, such as "2027-02-28 09:30" (local time)', (text) =>
      parseTime(text, context.clock.now()),
    )
  oneJobCommand(reschedule, context, rescheduleJob)

  addBulkCommands(add, context)

  remoteCommand<CountFlags, [string]>(
    add('count', 'count the jobs in each state').option(
      '--priorities <ranges>',
      'also count the jobs that could start now with each of these priorities or ranges, such as 0,-10..-1',
      (text) => text.split(',').map(parsePriorities),
    ),
    context,
    (sluice, flags, topic) => countJobs(sluice, topic, flags, context),
  )

  const list = add(
    'list',
    'list jobs, by default the active, retrying and failed ones; a search covers all states',
  ).addOption(new Option('--state <state>', 'list only the jobs in this state').choices(LISTED_STATES))
  withSearch(list)
    .addOption(
      new Option(
        '--order <order>',
        'order by partition and offset (the default), by publish time, by finish time with the latest or the earliest first, or the waiting jobs as they would run',
      ).choices([
        'partition',
        'oldest',
        'newest',
        'finished',
        'earliest-finished',
        'delivery',
        'reverse-delivery',
      ]),
    )
    .option(
      '--priority <range>',
      'only the jobs with this priority, or in a range such as -10..-1; it needs --order delivery or reverse-delivery',
      parsePriorities,
    )
    .option(
      '--limit <number>',
      'maximum number of jobs to list in each state, or in a search',
      parseWhole,
      100,
    )
  remoteCommand<ListFlags, [string]>(list, context, (sluice, flags, topic) =>
    listJobs(sluice, topic, flags, context),
  )

  const keys = add(
    'keys',
    'list the message keys with the largest backlog, in a group with the order fair or key',
  ).option('--limit <number>', 'maximum number of keys to list, up to 100', parseWhole, 20)
  remoteCommand<ListFlags, [string]>(keys, context, (sluice, flags, topic) =>
    listKeys(sluice, topic, flags, context),
  )
}

function oneJobCommand(
  command: Command,
  context: MessageContext,
  action: (call: JobCall) => Promise<void>,
  json = "print a JSON object with the job's state",
): void {
  command
    .argument('[id]', 'job id, as `produce --print-ids` and `job list` print it')
    .option('--dedup-key <text>', 'find the job by its dedup key instead of its id')
  remoteCommand<JobFlags, [string, string | undefined]>(
    command,
    context,
    (sluice, flags, topic, id) => {
      const { group, dedupKey } = flags
      if ((id === undefined) === (dedupKey === undefined))
        throw new Error('give the topic, and then either a job id or --dedup-key')
      const job = sluice.job(id === undefined ? { topic, dedupKey: dedupKey! } : { topic, id }, { group })
      return action({ sluice, job, flags, context })
    },
    { json },
  )
}

async function showStatus({ job, flags, context }: JobCall): Promise<void> {
  const status = await job.status()
  printRows(context, flags, { rows: statusRows(status), response: jobJson(status) })
  if (status.state === 'unknown') fail(context, EXIT.unknown, `job ${job.id} ${outcomeText(status)}`)
}

async function showResult({ job, flags, context }: JobCall): Promise<void> {
  const outcome = await outcomeOf(job, flags.timeout)
  const { state, result, resultError, error } = outcome
  if (flags.json === true) context.say(jsonText({ state, result, result_error: resultError, error }))
  else if (result !== undefined) context.say(jsonText(result))
  if (state !== 'completed' || resultError !== undefined)
    fail(context, exitCodeOf(state), `job ${job.id} ${outcomeText(outcome)}`)
  else if (result === undefined)
    context.notes.plain('The job has completed, and its worker stored no result.')
}

async function cancelJob({ sluice, job, flags, context }: JobCall): Promise<void> {
  let status = await job.cancel({ forAllGroups: flags.forAllGroups }).catch((error: unknown) => {
    if (error instanceof JobError && error.job !== undefined) return error.job
    throw error
  })
  // The status has the job's permanent id, whereas its dedup key can pass to another job.
  if (status.state === 'cancelling')
    status = { ...status, ...(await outcomeOf(sluice.job(status), flags.timeout)) }
  const { id, state } = status
  if (flags.json === true) context.say(jsonText(jobJson(status)))
  if (state === 'cancelling')
    fail(
      context,
      EXIT.unfinished,
      `job ${id} is still cancelling: its handler has not stopped, and may complete it`,
    )
  else if (state !== 'cancelled')
    fail(context, exitCodeOf(state), `cannot cancel job ${id}: it ${outcomeText(status)}`)
  else if (flags.json !== true)
    context.say(printable(`Cancelled job ${id}.${otherGroupsText(status.otherGroups)}`))
}

async function retryJob(call: JobCall): Promise<void> {
  const status = await call.job.retry()
  reportChange(call, 'retry', status, status.retried && `Queued job ${status.id} for its next attempt.`)
}

async function discardJob(call: JobCall): Promise<void> {
  const status = await call.job.discard({ states: call.flags.state })
  reportChange(call, 'discard', status, status.discarded && `Discarded job ${status.id}.`)
}

/** @param doneText false if the job is unchanged */
function reportChange(
  { flags, context }: JobCall,
  verb: string,
  status: JobStatus,
  doneText: string | false,
): void {
  if (flags.json === true) context.say(jsonText(jobJson(status)))
  if (doneText === false)
    fail(
      context,
      status.state === 'unknown' ? EXIT.unknown : EXIT.otherState,
      `cannot ${verb} job ${status.id}: it ${outcomeText(status)}`,
    )
  else if (flags.json !== true) context.say(printable(doneText))
}

function rescheduleJob(call: JobCall): Promise<void> {
  const { delay, deliverAt, forAllGroups } = call.flags
  if ((delay ?? deliverAt) === undefined) throw new Error('give --delay or --deliver-at')
  const due = delay === undefined ? { deliverAt: deliverAt! } : { delayMs: delay }
  return reportMove(call, call.job.reschedule({ ...due, forAllGroups }))
}

async function reportMove(
  { flags, context }: JobCall,
  move: Promise<JobStatus>,
  rowsOf = statusRows,
): Promise<void> {
  try {
    const status = await move
    printRows(context, flags, { rows: rowsOf(status), response: jobJson(status) })
  } catch (error) {
    if (!(error instanceof SluiceError)) throw error
    if (error.code === 'JOB_SHARED')
      throw new Error(
        "the topic's other groups share this delayed job; pass --for-all-groups to move it for every group",
        { cause: error },
      )
    if (error.code !== 'JOB_NOT_DELAYED') throw error
    fail(context, EXIT.otherState, error.message)
  }
}
