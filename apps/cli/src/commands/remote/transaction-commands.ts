import type { ResponseOf } from '@sluice/contracts'
import type { Command } from 'commander'
import { durationText } from '../../terminal/amount-text.js'
import { jsonText, printable } from '../../terminal/printable.js'
import type { OperatorContext } from './operator-context.js'
import { parseWhole } from './quantity.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'

type Listing = ResponseOf<'listTransactions'>

const NAMES_SHOWN_MAX = 3
const ABORT_WARNING =
  'an abort can discard messages that Flink has already checkpointed, and will not send again'

export function addTransactionCommands(program: Command, context: OperatorContext): void {
  const transaction = program
    .command('transaction')
    .description('list and abort Kafka transactions, and free their ids')
  addList(transaction, context)
  addAbort(transaction, context)
  addFree(transaction, context)
}

function addList(transaction: Command, context: RemoteContext): void {
  const list = transaction
    .command('list')
    .description('list unfinished transactions, the oldest first')
    .option('--topic <name>', 'only transactions that write to this topic')
    .option('--limit <count>', 'maximum number of transactions, up to 10000', parseWhole, 100)
  remoteCommand<{ readonly topic?: string; readonly limit: number }>(list, context, async (sluice, flags) => {
    const { topic, limit } = flags
    const query = new URLSearchParams({ limit: String(limit), ...(topic !== undefined && { topic }) })
    const response = (await sluice.request('GET', `/transactions?${query.toString()}`)) as Listing
    const rows = [
      ['transactional id', 'state', 'started', 'age', 'timeout', 'partitions', 'groups', 'key'],
      ...response.transactions.map(rowOf),
    ]
    printRows(context, flags, { rows, response })
    if (response.has_more && flags.json !== true)
      context.say('More transactions match. Add --topic, or raise --limit.')
    if (response.incomplete)
      throw new Error('the list may be incomplete, because a coordinator did not respond')
  })
}

function addAbort(transaction: Command, context: OperatorContext): void {
  const abort = transaction
    .command('abort')
    .description(`abort an open transaction, and fence its producer; ${ABORT_WARNING}`)
    .argument('<id>', "the producer's transactional.id")
    .option(
      '--started-at <time>',
      'only if the transaction has this start time, as "transaction list" shows it',
    )
  remoteCommand<{ readonly startedAt?: string }, [string]>(abort, context, async (sluice, flags, id) => {
    // A prompt would block the scripts that run this command in a terminal.
    if (flags.json !== true) context.notice(ABORT_WARNING)
    const response = await sluice.request('POST', '/transactions/abort', {
      transactional_id: id,
      started_at: flags.startedAt,
    })
    context.say(flags.json === true ? jsonText(response) : printable(`${String(response['message'])}.`))
  })
}

function addFree(transaction: Command, context: RemoteContext): void {
  const free = transaction
    .command('free')
    .description(
      'delete an idle transactional id, so that another access key can use it; a Flink job cannot resume from a checkpoint that contains the id',
    )
    .argument('<id>', "the producer's transactional.id")
  remoteCommand<object, [string]>(free, context, async (sluice, flags, id) => {
    const response = await sluice.request('POST', '/transactions/free', { transactional_id: id })
    context.say(flags.json === true ? jsonText(response) : printable(`${String(response['message'])}.`))
  })
}

function rowOf(one: Listing['transactions'][number]): readonly string[] {
  return [
    one.transactional_id,
    one.state,
    one.started_at,
    durationText(one.age_ms),
    durationText(one.timeout_ms),
    namesText(one.partitions),
    namesText(one.groups),
    one.key_id ?? '-',
  ]
}

function namesText(names: readonly string[]): string {
  const rest = names.length > NAMES_SHOWN_MAX ? ` and ${names.length - NAMES_SHOWN_MAX} more` : ''
  return names.length === 0 ? '-' : names.slice(0, NAMES_SHOWN_MAX).join(', ') + rest
}
