import { type Command, Option } from 'commander'
import { jsonText, printable } from '../../terminal/printable.js'
import { parseNatural, parseWhole } from './quantity.js'
import { remoteCommand, type RemoteContext } from './remote-command.js'

interface RedriveFlags {
  readonly to?: 'group' | 'topic'
  readonly group?: string
  readonly partition?: string
  readonly offset?: number
  readonly discard?: true
  readonly dryRun?: true
  readonly maxMessages?: number
  readonly rate?: number
}

export function addRedriveCommand(topic: Command, context: RemoteContext): void {
  const command = topic
    .command('redrive')
    .description(
      'redeliver dead letters to the groups that failed to process them, or discard one dead letter',
    )
    .argument('<name>', 'the dead-letter topic, such as orders.dead')
    .addOption(
      new Option(
        '--to <target>',
        'redeliver to the failed group only, or republish to the original topic for all groups',
      ).choices(['group', 'topic']),
    )
    .option('--group <name>', 'select only the dead letters of this consumer group')
    .option(
      '--offset <number>',
      'select only the dead letter at this offset of the dead-letter topic',
      parseNatural,
    )
    .option('--partition <name>', 'partition to which --offset refers, such as orders.dead.2 or 2')
    .addOption(
      new Option('--discard', 'remove the dead letter at --offset without redelivering it').conflicts([
        'to',
        'group',
        'dryRun',
        'maxMessages',
        'rate',
      ]),
    )
    .option(
      '--max-messages <number>',
      'maximum number of messages to redrive, up to 10000 (default: 1000)',
      parseWhole,
    )
    .option('--rate <number>', 'maximum messages per second (default: no limit)', parseWhole)
    .option('--dry-run', 'show what would be redriven without changing anything')
  remoteCommand<RedriveFlags, [string]>(command, context, async (sluice, flags, name) => {
    const { to, group, partition, offset, discard, dryRun, maxMessages, rate } = flags
    if (discard === true && offset === undefined)
      throw new Error('--discard removes one dead letter. Add --offset.')
    const path = `/topics/${encodeURIComponent(name)}`
    const response =
      discard === true
        ? await sluice.request('POST', `${path}/discard`, { partition, offset })
        : await sluice.request('POST', `${path}/redrive`, {
            to,
            group,
            partition,
            offset,
            dry_run: dryRun,
            max_messages: maxMessages,
            rate,
          })
    context.say(flags.json === true ? jsonText(response) : printable(String(response['message'])))
  })
}
