import type { Clock } from '@sluice/foundation'
import { type Command, InvalidArgumentError } from 'commander'
import { allChecks } from './health-checks.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'
import { seek, type SeekFlags, withPlace } from './seek.js'

interface PartitionPosition {
  readonly partition: string
  readonly cursor: number
  readonly end: number
  readonly lag: number
}

/** For consumers that are known by their number; those of a group are looked after by its name. */
export function addConsumerCommands(
  program: Command,
  context: RemoteContext & { readonly clock: Clock },
): void {
  const consumer = program
    .command('consumer')
    .description('lists, moves and deletes consumers that have a number and no group')

  const list = consumer.command('list').description('lists all consumers, and when each made its last call')
  remoteCommand(list, context, async (sluice, flags) => {
    const checks = await allChecks(sluice, { type: 'consumer' })
    const rows = checks.map(({ id, status, last_seen_at: seen }) => [String(id), status, seen])
    const answer = { consumers: checks }
    printRows(context, flags, { rows: [['consumer', 'status', 'last active'], ...rows], answer })
  })

  const describe = withConsumer(consumer.command('describe')).description(
    'says how far a consumer is in each partition',
  )
  remoteCommand<object, [number, string]>(describe, context, async (sluice, flags, id, topic) => {
    const answer = await sluice.request(
      'GET',
      `/consumer/lag?consumer_id=${id}&topic_name=${encodeURIComponent(topic)}`,
    )
    const rows = (answer['partitions'] as readonly PartitionPosition[]).map(
      ({ partition, cursor, end, lag }) => [partition, ...[cursor, end, lag].map(String)],
    )
    printRows(context, flags, { rows: [['partition', 'next', 'end', 'lag'], ...rows], answer })
  })

  const move = withPlace(withConsumer(consumer.command('seek')), context.clock).description(
    'moves a consumer: it goes on there',
  )
  remoteCommand<SeekFlags, [number, string]>(move, context, (sluice, flags, id, topic) =>
    seek(sluice, { consumer_id: id, topic_name: topic }, flags, context),
  )

  const remove = withConsumer(consumer.command('delete')).description('deletes a consumer with its positions')
  remoteCommand<object, [number, string]>(remove, context, async (sluice, flags, id, topic) => {
    const answer = await sluice.request('POST', '/consumer/deregister', {
      consumer_id: id,
      topic_name: topic,
    })
    printRows(context, flags, { rows: [[`Consumer ${id} is deleted.`]], answer })
  })
}

function withConsumer(command: Command): Command {
  return command.argument('<consumer>', 'its number', parseId).argument('<topic>')
}

function parseId(text: string): number {
  if (/^[1-9][0-9]{0,9}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be the number of a consumer.')
}
