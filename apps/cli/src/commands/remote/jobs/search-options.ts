import type { BulkCancelOptions } from '@sluice/client'
import type { Command } from 'commander'
import { filterOption } from '../filter-option.js'
import { parseDuration } from '../quantity.js'

export const SEARCH_FLAGS = ['key', 'filter', 'dedupKey', 'text', 'search'] as const

type Criteria = Pick<BulkCancelOptions, (typeof SEARCH_FLAGS)[number] | 'olderThanMs'>

export interface SearchFlags extends Omit<Criteria, 'olderThanMs'> {
  readonly olderThan?: number
}

/** Adds the flags with which a list and a bulk command find jobs. */
export function withSearch(command: Command): Command {
  return command
    .option('--key <text>', 'only the jobs with this message key')
    .addOption(filterOption(`search by headers and key, such as '{"headers": {"name": "welcome"}}'`))
    .option('--dedup-key <text>', 'search by dedup key')
    .option('--text <text>', 'search the message values for this string (case-sensitive)')
    .option('--search <text>', 'like --text, but also search the names, dedup keys and errors')
    .option(
      '--older-than <duration>',
      'only the jobs that finished at least this long ago, such as 7d; unfinished jobs count from publishing',
      parseDuration,
    )
}

/** Omits the flags that are absent, because the client rejects a criterion that is `undefined`. */
export function criteriaOf(flags: SearchFlags): Criteria {
  const search: Criteria = Object.fromEntries(
    SEARCH_FLAGS.filter((name) => flags[name] !== undefined).map((name) => [name, flags[name]]),
  )
  return flags.olderThan === undefined ? search : { ...search, olderThanMs: flags.olderThan }
}
