import type { ResponseOf } from '@sluice/contracts'
import type { Command } from 'commander'
import { RETENTION_SETTINGS } from '@sluice/domain'
import { counted, durationText } from '../../terminal/amount-text.js'
import { remoteCommand, type RemoteContext } from './remote-command.js'
import { settingFieldsOf, type SettingFlags, withSettingFlags } from './topic-flags.js'

const DAY_MS = 86_400_000

export function addDefaultsCommand(topic: Command, context: RemoteContext): void {
  const command = withSettingFlags(
    topic.command('defaults').description('show or change the default retention of new topics'),
    RETENTION_SETTINGS,
  )
  remoteCommand<SettingFlags>(command, context, async (sluice, flags) => {
    const change = settingFieldsOf(flags, RETENTION_SETTINGS)
    const response = Object.values(change).some((limit) => limit !== undefined)
      ? await sluice.request('PATCH', '/settings', { default_retention: change })
      : await sluice.request('GET', '/settings')
    const { default_retention: defaults } = response as ResponseOf<'getSettings'>
    context.say(
      flags.json === true
        ? JSON.stringify(response, null, 2)
        : `Default retention of new topics: ${retentionText(defaults)}.`,
    )
  })
}

export function retentionText(topic: Partial<ResponseOf<'getTopic'>>): string {
  const {
    retention_ms: ms,
    retention_bytes: bytes,
    retention_messages: messages,
    retention_acked_ms: ackedMs,
  } = topic
  const parts = [
    ...(ms === undefined ? [] : [periodText(ms)]),
    ...(bytes === undefined ? [] : [`${Number((bytes / 2 ** 20).toFixed(1))} MiB`]),
    ...(messages === undefined ? [] : [counted(messages, 'message')]),
    ...(ackedMs === undefined ? [] : [`${periodText(ackedMs)} after ack`]),
    ...(topic.retention_by_key === true ? ['compacted'] : []),
  ]
  return parts.length === 0 ? 'unlimited' : parts.join(', ')
}

function periodText(ms: number): string {
  return ms < DAY_MS ? durationText(ms) : counted(Number((ms / DAY_MS).toFixed(2)), 'day')
}
