import type { JobSearch } from '@sluice/domain'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, List } from '../definition/response.js'
import { choice, integer } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import {
  Job,
  JOB_DEDUP_KEY,
  JOB_KEY,
  JOB_TEXT,
  type JobGroup,
  jobGroupField,
  jobOperation,
} from './shared/job.js'
import { checkCursor, LIST_CURSOR, type JobCursor } from './shared/job-cursor.js'
import { FILTER_TEXT } from './shared/message-filter.js'
import { NextPage } from './shared/scheduled.js'
import { topicParams } from './shared/topic.js'

const STATES = ['delayed', 'waiting', 'active', 'retrying', 'completed', 'failed', 'cancelled'] as const
const ORDERS = ['partition', 'oldest', 'newest', 'finished'] as const

export interface JobListRequest extends JobGroup, JobSearch {
  readonly state: (typeof STATES)[number] | undefined
  readonly order: (typeof ORDERS)[number]
  readonly after: JobCursor | undefined
  readonly countMax: number
}

export const listJobs = defineOperation({
  ...jobOperation,
  method: 'GET',
  path: '/topics/{topic}/jobs',
  retry: 'idempotent',
  summary: 'List jobs',
  description:
    "Returns a group's jobs that match all given fields. `key`, `filter`, `dedup_key`, `text` and `search` match only jobs whose message is still stored. Each request examines a limited number of messages and bytes, so a page can be short or empty: continue until there is no `next`.",
  request: validated(
    {
      params: topicParams,
      query: {
        group: jobGroupField,
        state: optional(
          choice(STATES),
          'By default, all states, with the delayed jobs first. `active` includes `cancelling`.',
        ),
        key: optional(JOB_KEY, 'Returns only the jobs whose message has this key.'),
        filter: optional(
          FILTER_TEXT,
          'A filter on headers and the key as JSON, such as `{"headers":{"name":"welcome"}}`.',
        ),
        dedup_key: optional(JOB_DEDUP_KEY, 'Returns only the jobs with this dedup key.'),
        text: optional(
          JOB_TEXT,
          'Returns only the jobs whose message value contains this string, with or without JSON escapes. It is case-sensitive.',
        ),
        search: optional(
          JOB_TEXT,
          'Like `text`, but also returns the jobs whose `name`, `dedup_key`, `error` or `last_error` contains this string. It covers the first 200 characters of an error, and needs feature level 9.',
        ),
        order: withDefault(
          choice(ORDERS),
          'partition',
          '`partition` orders by partition and offset. `oldest` and `newest` merge the partitions by `published_at`. `finished` lists only finished jobs, the latest `finished_at` first, and then those without a finish time as for `newest`. Delayed jobs are always ordered by due time, and `state=delayed` rejects `newest`. Except with `finished`, the jobs that were cancelled while delayed come last.',
        ),
        after: optional(LIST_CURSOR, 'The value of `next` in the previous page.'),
        limit: withDefault(integer({ min: 1, max: 1000 }), 100, 'Maximum number of jobs to return.'),
      },
      input: ({ query }) => query ?? {},
    },
    ({
      topic,
      group,
      state,
      key,
      filter,
      dedup_key: dedupKey,
      text,
      search,
      order,
      after,
      limit,
    }): JobListRequest => {
      if (state === 'delayed' && order === 'newest')
        throw invalidField('order', 'cannot be "newest" for delayed jobs, which are listed by due time')
      if (
        order === 'finished' &&
        state !== undefined &&
        !['completed', 'failed', 'cancelled'].includes(state)
      )
        throw invalidField('order', `cannot be "finished" for ${state} jobs`)
      checkCursor(after, ...cursorKindsOf({ state, order }))
      return { topic, group, state, key, filter, dedupKey, text, search, order, after, countMax: limit }
    },
  ),
  response: BareSuccess({
    jobs: List(Job, 'One page of the jobs.'),
    next: NextPage,
  }),
  example: { params: { topic: 'orders' }, query: { state: 'failed' } },
})

function cursorKindsOf({ state, order }: Pick<JobListRequest, 'state' | 'order'>): JobCursor['kind'][] {
  if (state === 'delayed') return [state]
  if (order === 'finished') return [order, 'newest']
  if (state === 'cancelled') return [order, state]
  return state === undefined ? ['delayed', order, 'cancelled'] : [order]
}
