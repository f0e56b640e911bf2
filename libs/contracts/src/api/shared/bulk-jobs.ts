import {
  fieldsOf,
  type FilterJson,
  filterOf,
  type JobSearch,
  searchesContent,
  type TopicName,
} from '@sluice/domain'
import Type from 'typebox'
import { type Field, optional, type ValuesOf, withDefault } from '../../definition/fields.js'
import { Count, Flag, Text } from '../../definition/response.js'
import { BOOLEAN, choice, integer, list } from '../../definition/value-types.js'
import { invalidField } from '../../request-fields.js'
import { BULK_CURSOR, type BulkCursor } from './bulk-cursor.js'
import { JOB_DEDUP_KEY, JOB_KEY, JOB_TEXT, type JobGroup, jobGroupField, mergedInput } from './job.js'
import { ageFields, type AgeSelection, CutoffAt, selectableStates, toAgeSelection } from './job-age.js'
import { FILTER } from './message-filter.js'

/** One step of an operation on many jobs. Without a search, it selects all of the group's jobs. */
export interface BulkJobsRequest<State extends string = string> extends JobGroup, JobSearch, AgeSelection {
  readonly key: string | undefined
  readonly filter: FilterJson | undefined
  readonly states: readonly State[]
  readonly limit: number | undefined
  readonly isDryRun: boolean
  readonly after: BulkCursor | undefined
  /** The field `for_all_groups` of a cancellation or a promotion. A cursor's hash omits it. */
  readonly givenForAllGroups?: boolean | undefined
}

/** A cursor's numbers have at most 15 digits. */
export const LIMIT_MAX = 10 ** 15 - 1

export const bulkJobsFields = {
  group: jobGroupField,
  all: withDefault(
    BOOLEAN,
    false,
    "Selects all of the group's jobs. Otherwise, `older_than_ms` or a search is required: `key`, `filter`, `dedup_key`, `text` or `search`. A job must match all that are given. A `filter` that has only empty prefixes is no search, and needs `all`.",
  ),
  key: optional(JOB_KEY, 'Selects the jobs with this message key.'),
  filter: optional(FILTER, 'Selects the jobs whose headers and key match, like the filter of a group.'),
  dedup_key: optional(JOB_DEDUP_KEY, 'Selects the jobs with this dedup key.'),
  text: optional(
    JOB_TEXT,
    'Selects the jobs whose message value contains this string, with or without JSON escapes. It is case-sensitive.',
  ),
  search: optional(
    JOB_TEXT,
    'Like `text`, but also selects the jobs whose name, dedup key or error contains this string, as in a list of jobs.',
  ),
  ...ageFields,
  limit: optional(
    integer({ min: 1, max: LIMIT_MAX }),
    'Maximum number of jobs that the whole operation changes, or counts in a dry run. Send the same value with each request, and resume only from the latest `next`.',
  ),
  dry_run: withDefault(BOOLEAN, false, 'Only counts the jobs, and changes nothing.'),
  after: optional(
    BULK_CURSOR,
    'The value of `next` in the previous response. The other fields must not change.',
  ),
}

export function statesField<State extends string>(
  states: readonly State[],
): Field<readonly State[] | undefined> {
  return optional(
    list(choice(states), states.length),
    'Selects only the jobs that are in one of these states when the operation reaches them.',
  )
}

/** Elsewhere, `null` stands for an omitted field. Here, that would select more jobs. @throws BrokerError INVALID_REQUEST */
export function bulkInput(query: unknown, body: unknown): unknown {
  const input = mergedInput(query, body)
  for (const name of [
    'key',
    'filter',
    'dedup_key',
    'text',
    'search',
    'older_than_ms',
    'cutoff_at',
    'states',
    'limit',
    'keep',
    'finished_by',
    'order',
  ])
    if ((Object(input) as Record<string, unknown>)[name] === null)
      throw invalidField(name, 'must not be null; give it a value, or omit it')
  return input
}

/** @throws BrokerError INVALID_REQUEST */
export function toBulkRequest<State extends string>(
  values: ValuesOf<typeof bulkJobsFields> & {
    readonly topic: TopicName
    readonly states: readonly State[] | undefined
    readonly keep?: number | undefined
  },
  allStates: readonly State[],
): BulkJobsRequest<State> {
  const {
    topic,
    group,
    all,
    key,
    filter,
    dedup_key: dedupKey,
    text,
    states,
    limit,
    dry_run: isDryRun,
    after,
  } = values
  const search = { key, filter, dedupKey, text, search: values.search }
  const isOpen = filter !== undefined && hasOnlyEmptyPrefixes(filter)
  const isNarrowed = key !== undefined || searchesContent(isOpen ? { ...search, filter: undefined } : search)
  const age = toAgeSelection(values, after)
  const hasSelection = all || isNarrowed || (age.olderThanMs ?? values.keep) !== undefined
  if (isOpen && !hasSelection)
    throw invalidField(
      'filter',
      'has an empty prefix, which matches every value; add "all": true, or use a longer prefix',
    )
  if (all && isNarrowed)
    throw invalidField('all', 'cannot be combined with key, filter, dedup_key, text or search')
  if (!hasSelection)
    throw invalidField(
      'key',
      'is missing; select the jobs with key, filter, dedup_key, text, search, older_than_ms or "all": true',
    )
  return {
    topic,
    group,
    ...search,
    ...age,
    limit,
    states: selectableStates(
      allStates.filter((state) => states?.includes(state) !== false),
      age,
    ),
    isDryRun,
    after,
  }
}

function hasOnlyEmptyPrefixes(filter: FilterJson): boolean {
  return fieldsOf(filterOf(filter)).every(
    ({ isNegated, patterns }) =>
      !isNegated && patterns.some((one) => typeof one !== 'string' && one.prefix === ''),
  )
}

export const DryRun = Type.Optional(Flag('Present and true if the jobs were only counted.'))

export const stepFields = {
  next: Type.Optional(
    Text('Present if jobs may be left. Send the request again with this value as `after`.'),
  ),
  cutoff_at: CutoffAt,
  limit_left: Type.Optional(
    Count(
      'In the last response of an operation with a `limit`: the unused part of it, which another topic can use.',
    ),
  ),
}
