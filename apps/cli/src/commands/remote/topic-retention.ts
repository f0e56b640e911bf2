import type { ResponseOf } from '@sluice/contracts'
import { type Command, InvalidArgumentError } from 'commander'
import { durationText } from '../../terminal/amount-text.js'
import { parseDuration, parseSize } from './quantity.js'
import { remoteCommand, type RemoteContext } from './remote-command.js'

const DAY_MS = 86_400_000

/**
 * A topic's retention or size limit, or `none` to remove the limit. It cannot be `null`, which Commander treats as a
 * missing value.
 */
export type Limit = number | 'none'

export interface RetentionFlags {
  readonly retention?: Limit
  readonly retentionBytes?: Limit
  readonly retentionMessages?: Limit
  readonly retentionAcked?: Limit
}

export function addDefaultsCommand(topic: Command, context: RemoteContext): void {
  const command = withRetention(
    topic.command('defaults').description('show or change the default retention of new topics'),
  )
  remoteCommand<RetentionFlags>(command, context, async (sluice, flags) => {
    const change = retentionFieldsOf(flags)
    const response = Object.values(change).some((limit) => limit !== undefined)
      ? await sluice.request('PATCH', '/settings', { default_retention: change })
      : await sluice.request('GET', '/settings')
    // Older clusters have no default.
    const { default_retention: defaults = {} } = response as Partial<ResponseOf<'getSettings'>>
    context.say(
      flags.json === true
        ? JSON.stringify(response, null, 2)
        : `Default retention of new topics: ${retentionText(defaults)}.`,
    )
  })
}

export function withRetention(command: Command): Command {
  return command
    .option(
      '--retention <time>',
      'delete messages older than this, such as 12h or 7d; "none" removes the limit',
      orNone(parseDuration),
    )
    .option(
      '--retention-bytes <size>',
      'delete the oldest messages of a partition beyond this size, such as 2GiB; "none" removes the limit',
      orNone(parseSize),
    )
    .option(
      '--retention-messages <number>',
      'delete the oldest messages of a partition beyond this number; "none" removes the limit',
      orNone(parseCount),
    )
    .option(
      '--retention-acked <time>',
      'delete messages this long after every consumer has finished them, such as 1h; "none" removes the limit',
      orNone(parseDuration),
    )
}

export function retentionFieldsOf(flags: RetentionFlags): Record<string, number | null | undefined> {
  return {
    retention_ms: limitField(flags.retention),
    retention_bytes: limitField(flags.retentionBytes),
    retention_messages: limitField(flags.retentionMessages),
    retention_acked_ms: limitField(flags.retentionAcked),
  }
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
    ...(messages === undefined ? [] : [`${messages} messages`]),
    ...(ackedMs === undefined ? [] : [`${periodText(ackedMs)} after ack`]),
    ...(topic.retention_by_key === true ? ['compacted'] : []),
  ]
  return parts.length === 0 ? 'unlimited' : parts.join(', ')
}

export function orNone(parse: (text: string) => number): (text: string) => Limit {
  return (text) => (text === 'none' ? text : parse(text))
}

export function limitField(limit: Limit | undefined): number | null | undefined {
  return limit === 'none' ? null : limit
}

function parseCount(text: string): number {
  if (/^[1-9][0-9]{0,14}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a positive integer of at most 15 digits.')
}

function periodText(ms: number): string {
  return ms < DAY_MS ? durationText(ms) : `${Number((ms / DAY_MS).toFixed(2))} days`
}
