import type { JobSearch, PriorityRange } from '@sluice/domain'
import Type from 'typebox'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation, type ResponseBody } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Flag, List, Strict, Text } from '../definition/response.js'
import { BOOLEAN, choice, converted, integer, nonEmptyString } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import { jobDataFields } from './get-job-data.js'
import {
  Job,
  JOB_DEDUP_KEY,
  JOB_KEY,
  JOB_TEXT,
  type JobGroup,
  jobGroupField,
  jobOperation,
} from './shared/job.js'
import { ageFields, type AgeSelection, CutoffAt, selectableStates, toAgeSelection } from './shared/job-age.js'
import {
  checkCursor,
  type DeliveryCursor,
  type FinishCursor,
  LIST_CURSOR,
  type JobCursor,
} from './shared/job-cursor.js'
import { FILTER_TEXT } from './shared/message-filter.js'
import { PRIORITY_RANGE } from './shared/priority-range.js'
import { NextPage } from './shared/scheduled.js'
import { topicParams } from './shared/topic.js'

const STATES = ['delayed', 'waiting', 'active', 'retrying', 'completed', 'failed', 'cancelled'] as const
const ORDERS = [
  'partition',
  'oldest',
  'newest',
  'finished',
  'earliest-finished',
  'delivery',
  'reverse-delivery',
] as const
const SKIPPED_MAX = 10_000

type State = (typeof STATES)[number]

const STATE_LIST = converted(nonEmptyString(100), (text, field) =>
  text.split(',').map((state) => choice(STATES).parse(state, field)),
)

const ListedJob = Strict(
  {
    ...Job.properties,
    data: Type.Optional(
      Strict(jobDataFields, { description: "With `data=true`: the job's value, key and headers." }),
    ),
    data_error: Type.Optional(Text('With `data=true`: why the job has no data, as in `JOB_DATA_NOT_FOUND`.')),
    data_omitted: Type.Optional(
      Flag(
        'With `data=true`: present and true if the data did not fit into this response, or was not read in time. Request it for this job alone.',
      ),
    ),
  },
  { description: 'The status of the job.' },
)
export type ListedJobView = ResponseBody<typeof ListedJob>

export interface JobListRequest extends JobGroup, JobSearch, AgeSelection {
  readonly states: readonly State[]
  readonly order: (typeof ORDERS)[number]
  readonly priority?: PriorityRange | undefined
  readonly after: JobCursor | undefined
  readonly skipCount: number
  readonly countMax: number
  readonly includesData: boolean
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
        states: optional(
          STATE_LIST,
          'In place of `state`: several states, separated by commas, such as `waiting,active`. Their order has no effect.',
        ),
        key: optional(JOB_KEY, 'Returns only the jobs whose message has this key.'),
        filter: optional(
          FILTER_TEXT,
          'A filter on headers and the key as JSON, such as `{"headers":{"name":"welcome"}}`. Once a delayed or outbox job is in its topic, the header `sluice.receipt` has its `receipt_id`.',
        ),
        dedup_key: optional(JOB_DEDUP_KEY, 'Returns only the jobs with this dedup key.'),
        text: optional(
          JOB_TEXT,
          'Returns only the jobs whose message value contains this string, with or without JSON escapes. It is case-sensitive.',
        ),
        search: optional(
          JOB_TEXT,
          'Like `text`, but also returns the jobs whose `name`, `dedup_key`, `error` or `last_error` contains this string. It covers the first 200 characters of an error.',
        ),
        priority: optional(
          PRIORITY_RANGE,
          'Returns only the jobs with this priority, or in a range such as `-10..-1`. It needs the order `delivery` or `reverse-delivery`, and a group with `order: any`.',
        ),
        ...ageFields,
        order: withDefault(
          choice(ORDERS),
          'partition',
          '`partition` orders by partition and offset. `oldest` and `newest` merge the partitions by `published_at`. `finished` lists only finished jobs, the latest `finished_at` first, and then those without a finish time as for `newest`. `earliest-finished` is its reverse. `delivery` lists the waiting jobs in the order in which they would run, with the retrying ones if `states` names them, and `reverse-delivery` is its reverse. Delayed jobs are always ordered by due time, and `state=delayed` rejects `newest`. Except in the orders by finish time, the jobs that were cancelled while delayed come last.',
        ),
        after: optional(LIST_CURSOR, 'The value of `next` in the previous page.'),
        skip: withDefault(
          integer({ min: 0, max: SKIPPED_MAX }),
          0,
          'Number of jobs to omit at the start of the list. A request passes at most 1000 jobs, and `next` carries the remainder, so with `after` this field skips no further jobs.',
        ),
        data: withDefault(
          BOOLEAN,
          false,
          "Includes each job's data, under the same rules as a request for the data of one job. A response has at most 2 MiB of data, and its other jobs have `data_omitted`.",
        ),
        limit: withDefault(integer({ min: 1, max: 1000 }), 100, 'Maximum number of jobs to return.'),
      },
      input: ({ query }) => query ?? {},
    },
    (values): JobListRequest => {
      const { topic, group, key, filter, dedup_key: dedupKey, text, search, priority, order, after } = values
      if (priority !== undefined && !isDeliveryOrder(order))
        throw invalidField('priority', 'needs the order "delivery" or "reverse-delivery"')
      const age = toAgeSelection(values, after)
      const states = selectableStates(statesOf(values), age)
      checkCursor(after?.position, ...cursorKindsOf({ states, order }))
      return {
        topic,
        group,
        states,
        key,
        filter,
        dedupKey,
        text,
        search,
        ...age,
        order,
        priority,
        after: after?.position,
        skipCount: after?.skipCount ?? values.skip,
        countMax: values.limit,
        includesData: values.data,
      }
    },
  ),
  response: BareSuccess({
    jobs: List(ListedJob, 'One page of the jobs.'),
    next: NextPage,
    cutoff_at: CutoffAt,
  }),
  example: { params: { topic: 'orders' }, query: { state: 'failed' } },
})

export function isFinishOrder(order: JobListRequest['order']): order is FinishCursor['kind'] {
  return order === 'finished' || order === 'earliest-finished'
}

export function isDeliveryOrder(order: JobListRequest['order']): order is DeliveryCursor['kind'] {
  return order === 'delivery' || order === 'reverse-delivery'
}

/** @throws BrokerError INVALID_REQUEST */
function statesOf({
  state,
  states,
  order,
}: {
  readonly state: State | undefined
  readonly states: readonly State[] | undefined
  readonly order: JobListRequest['order']
}): readonly State[] {
  if (state !== undefined && states !== undefined)
    throw invalidField('states', 'cannot be combined with state')
  const named = state === undefined ? states : [state]
  if (named === undefined) return isDeliveryOrder(order) ? ['waiting'] : STATES
  const other = named.find((one) => one !== 'waiting' && one !== 'retrying')
  if (isDeliveryOrder(order) && other !== undefined)
    throw invalidField('order', `cannot be "${order}" for ${other} jobs`)
  if (order === 'newest' && named.every((one) => one === 'delayed'))
    throw invalidField('order', 'cannot be "newest" for delayed jobs, which are listed by due time')
  const unfinished = named.find((one) => !['completed', 'failed', 'cancelled'].includes(one))
  if (isFinishOrder(order) && unfinished !== undefined)
    throw invalidField('order', `cannot be "${order}" for ${unfinished} jobs`)
  return named
}

function cursorKindsOf({ states, order }: Pick<JobListRequest, 'states' | 'order'>): JobCursor['kind'][] {
  if (order === 'finished') return [order, 'newest']
  if (order === 'earliest-finished' || order === 'delivery') return [order, 'oldest']
  if (order === 'reverse-delivery') return [order, 'newest']
  return states.flatMap((state): JobCursor['kind'][] => {
    if (state === 'delayed') return [state]
    return state === 'cancelled' ? [order, state] : [order]
  })
}
