import type { Clock } from '@sluice/foundation'
import { type Command, InvalidArgumentError } from 'commander'
import { allChecks } from './health-checks.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'
import { seek, type SeekFlags, withPlace } from './seek.js'
import { lagText } from './lag-text.js'

interface PartitionPosition {
  readonly partition: string
  readonly cursor: number
  readonly end: number
  readonly lag: number
  readonly lag_is_upper_bound?: boolean | undefined
}

export function addConsumerCommands(
  program: Command,
  context: RemoteContext & { readonly clock: Clock },
): void {
  const consumer = program
    .command('consumer')
    .description('manage standalone consumers, which have an id and no group')

  const list = consumer.command('list').description('list all consumers with the time of their last request')
  remoteCommand(list, context, async (sluice, flags) => {
    const checks = await allChecks(sluice, { type: 'consumer' })
    const rows = checks.map(({ id, status, last_seen_at: seen }) => [String(id), status, seen])
    const response = { consumers: checks }
    printRows(context, flags, { rows: [['consumer', 'status', 'last active'], ...rows], response })
  })

  const describe = withConsumer(consumer.command('describe')).description(
    'show the offset and lag of a consumer in each partition',
  )
  remoteCommand<object, [number, string]>(describe, context, async (sluice, flags, id, topic) => {
    const response = await sluice.request(
      'GET',
      `/consumer/lag?consumer_id=${id}&topic_name=${encodeURIComponent(topic)}`,
    )
    const rows = (response['partitions'] as readonly PartitionPosition[]).map(
      ({ partition, cursor, end, ...lag }) => [partition, String(cursor), String(end), lagText(lag)],
    )
    printRows(context, flags, { rows: [['partition', 'next', 'end', 'lag'], ...rows], response })
  })

  const move = withPlace(withConsumer(consumer.command('seek')), context.clock).description(
    'move a consumer to another offset or time',
  )
  remoteCommand<SeekFlags, [number, string]>(move, context, (sluice, flags, id, topic) =>
    seek(sluice, { consumer_id: id, topic_name: topic }, flags, context),
  )

  const remove = withConsumer(consumer.command('delete')).description('delete a consumer and its offsets')
  remoteCommand<object, [number, string]>(remove, context, async (sluice, flags, id, topic) => {
    const response = await sluice.request('POST', '/consumer/deregister', {
      consumer_id: id,
      topic_name: topic,
    })
    printRows(context, flags, { rows: [[`Consumer ${id} is deleted.`]], response })
  })
}

function withConsumer(command: Command): Command {
  return command.argument('<consumer>', 'id of the consumer', parseId).argument('<topic>')
}

function parseId(text: string): number {
  if (/^[1-9][0-9]{0,9}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a consumer id, such as 2.')
}
