import type { PerJobOptions } from './job-options.js'
import type { PublishOptions } from './publish-options.js'

/** The options of `schedule()`. Give `cron` or `every`. */
export interface ScheduleOptions
  extends Pick<PublishOptions, 'key' | 'headers' | 'tombstone'>, PerJobOptions {
  /** The value of each message, if `schedule()` has none as an argument. Default: an empty string. */
  readonly value?: unknown
  /** A cron expression with five fields, such as `0 3 * * *`, or six with the seconds first, a name such as `@daily`, or an interval such as `@every 1h30m`. */
  readonly cron?: string | undefined
  /** The interval in milliseconds, from 100 to 366 days. It is counted from `startAt`, or else from when it was first set. */
  readonly every?: number | undefined
  /** The earliest time of a tick. Ticks from before the call are not published. */
  readonly startAt?: Date | number | undefined
  /** The latest time of a tick. If it has passed, the schedule is stored as finished. */
  readonly endAt?: Date | number | undefined
  /** The maximum number of ticks since the schedule was created. It includes those that `overlap` drops, but no extra runs. */
  readonly limit?: number | undefined
  /** The IANA time zone of `cron`, such as `Europe/Berlin`. Default `UTC`. */
  readonly timeZone?: string | undefined
  /**
   * What is published for the ticks that an outage made the schedule miss. `one` (default): one message for all of them.
   * `all`: one message for each. `none`: nothing for a tick that is a minute or more late, but one message for each
   * newer tick. After a short outage, `none` therefore publishes more messages than `one`.
   */
  readonly missed?: 'one' | 'all' | 'none' | undefined
  /** With `skip`, a tick is dropped while `group` has not finished the previous one. Default `allow`. */
  readonly overlap?: 'allow' | 'skip' | undefined
  /** The group for `overlap: 'skip'`. Default `workers` if the topic has it, and otherwise all of its groups. */
  readonly group?: string | undefined
  /** The job of a tick is dead-lettered instead of started this many milliseconds after the time of the tick. */
  readonly expiresInMs?: number | undefined
}
