import type { Command } from 'commander'
import { jsonText } from '../../terminal/printable.js'
import { parseWhole } from './quantity.js'
import { remoteCommand, type RemoteContext } from './remote-command.js'

export function addFeatureLevelCommand(program: Command, context: RemoteContext): void {
  const command = program
    .command('feature-level')
    .description("show the cluster's feature level, or raise it after an upgrade")
    .option('--raise <level>', 'raise it to this level, after which you cannot roll back', parseWhole)
  remoteCommand<{ readonly raise?: number }>(command, context, async (sluice, { raise, json }) => {
    if (raise !== undefined) await sluice.request('PATCH', '/settings', { feature_level: raise })
    const { feature_level: level } = await sluice.request('GET', '/settings')
    context.say(json === true ? jsonText({ feature_level: level }) : `The feature level is ${String(level)}.`)
  })
}
