import { type Command, InvalidArgumentError, Option } from 'commander'
import { parseDuration, parseWhole } from './quantity.js'

export interface GroupSettingsFlags {
  readonly lease?: number
  readonly maxDeliveries?: number
  readonly deadLetterTopic?: string
  readonly onDeadLetter?: string
  readonly retryDelay?: number
  readonly retryBackoff?: string
  readonly retryDelayMax?: number
  readonly retryJitter?: 'on' | 'off'
  readonly window?: number
  readonly rateLimit?: number
  readonly keyConcurrency?: number
  readonly keyRateLimit?: number
  readonly resultRetention?: number
  readonly autoOffsetReset?: string
}

export function withGroupSettings(command: Command): Command {
  const choice = (flags: string, description: string, choices: readonly string[]): Option =>
    new Option(flags, description).choices(choices)
  return command
    .option(
      '--lease <time>',
      'lease duration (visibility timeout): time until an unacknowledged message is redelivered, such as 90s',
      parseDuration,
    )
    .option(
      '--deliveries-max, --max-deliveries <number>',
      'delivery attempts before a message is dead-lettered',
      parseWhole,
    )
    .option('--dead-letter-topic <name>', 'topic that receives dead-lettered messages')
    .addOption(
      choice(
        '--on-dead-letter <policy>',
        'whether a dead-lettered message is skipped, or blocks its key or partition',
        ['skip', 'block'],
      ),
    )
    .option('--retry-delay <time>', 'delay before a nacked message is redelivered, such as 5s', parseDuration)
    .addOption(
      choice('--retry-backoff <growth>', 'whether the retry delay is fixed or doubles with each attempt', [
        'fixed',
        'exponential',
      ]),
    )
    .option(
      '--retry-delay-max <time>',
      'maximum retry delay with exponential backoff, such as 1h',
      parseDuration,
    )
    .addOption(
      choice('--retry-jitter <state>', 'shorten each retry delay by a random amount of up to half', [
        'on',
        'off',
      ]),
    )
    .option(
      '--rate-limit <number>',
      'maximum deliveries per second to all workers together; "none" removes the limit',
      parseRateLimit,
    )
    .option(
      '--key-concurrency <number>',
      'in fair order, maximum messages of one key that are handled at once; "none" removes the limit',
      (text) => (text === 'none' ? 0 : parseWhole(text)),
    )
    .option(
      '--key-rate-limit <number>',
      'in fair or key order, maximum deliveries per second for each key; "none" removes the limit',
      parseRateLimit,
    )
    .option('--result-retention <time>', 'how long the outcome of a job is kept, such as 7d', parseDuration)
    .option(
      '--window <time>',
      'reordering window of a group that consumes in timestamp order, such as 2s',
      parseDuration,
    )
    .addOption(
      choice(
        '--auto-offset-reset <policy>',
        'if unconsumed messages have been deleted, continue at the earliest offset, or fail',
        ['earliest', 'none'],
      ),
    )
}

function parseRateLimit(text: string): number {
  if (text === 'none') return 0
  if (/^[0-9]+(\.[0-9]+)?$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a number such as 10 or 0.5, or "none".')
}

/** Converts the flags of `sluice group alter` to the fields of the API request. Throws if no setting was given. */
export function settingsFields(flags: GroupSettingsFlags): object {
  const fields = {
    lease_ms: flags.lease,
    deliveries_max: flags.maxDeliveries,
    dead_letter_topic: flags.deadLetterTopic,
    on_dead_letter: flags.onDeadLetter,
    retry_delay_ms: flags.retryDelay,
    retry_backoff: flags.retryBackoff,
    retry_delay_max_ms: flags.retryDelayMax,
    retry_jitter: flags.retryJitter === undefined ? undefined : flags.retryJitter === 'on',
    window_ms: flags.window,
    rate_limit: flags.rateLimit,
    key_concurrency: flags.keyConcurrency,
    key_rate_limit: flags.keyRateLimit,
    result_retention_ms: flags.resultRetention,
    auto_offset_reset: flags.autoOffsetReset,
  }
  if (Object.values(fields).some((value) => value !== undefined)) return fields
  throw new Error('Specify a setting to change, such as --max-deliveries 10. --help lists them.')
}
