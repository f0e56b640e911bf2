import { currentNameOf, type ResponseOf } from '@sluice/contracts'
import { RETRY_SETTINGS } from '@sluice/domain'
import type { Command } from 'commander'
import { givenSettings, withGroupSettings } from './group-settings.js'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'
import type { SettingFlags } from './topic-flags.js'

export function addGroupDefaultsCommand(group: Command, context: RemoteContext): void {
  const command = withGroupSettings(
    group.command('defaults').description('show or change the default retry settings of new groups'),
    RETRY_SETTINGS,
  ).option('--reset', 'restore the built-in defaults of the settings that are not given')
  remoteCommand<SettingFlags>(command, context, async (sluice, flags) => {
    const removed =
      flags['reset'] === true ? RETRY_SETTINGS.map(({ field }) => [currentNameOf(field), null] as const) : []
    const change = { ...Object.fromEntries(removed), ...givenSettings(flags) }
    const response =
      Object.keys(change).length > 0
        ? await sluice.request('PATCH', '/settings', { default_retry: change })
        : await sluice.request('GET', '/settings')
    const { default_retry: defaults } = response as ResponseOf<'getSettings'>
    const rows = Object.entries(defaults).map(([field, value]) => [field, String(value)])
    printRows(context, flags, {
      rows:
        rows.length > 0
          ? [['setting', 'default'], ...rows]
          : [['New groups have the built-in retry settings.']],
      response,
    })
  })
}
