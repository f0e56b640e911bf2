import { toConsumerGroupName, WORKER_NAME_MAX } from '@sluice/domain'
import { nonEmptyString } from '../definition/value-types.js'
import { RequestFields } from '../request-fields.js'
import { CONSUMER_REQUEST_FIELDS, type ConsumerRequest, consumerRequestOf } from './consumer-request.js'

export interface ConsumeRequest extends ConsumerRequest {
  /** If absent, the response is a single message instead of a list. */
  readonly messagesMax: number | undefined
  readonly waitMs: number
  /** The worker holds other messages, so it must not receive a message on its last delivery attempt. */
  readonly hasOthers?: true | undefined
  /**
   * The worker will be busy for a while, so later messages overtake a last attempt, if the order allows that. Implies
   * `hasOthers`.
   */
  readonly defersLast?: true | undefined
  /** A last attempt is delivered alone only after an expired lease. */
  readonly sharesLast?: true | undefined
  /** Every message of the response goes straight to a free handler. */
  readonly startsAtOnce?: true | undefined
  readonly member: string | undefined
  readonly worker?: string | undefined
}

export const CONSUMED_MESSAGES_MAX = 10_000
export const WAIT_MS_MAX = 30_000
export const WORKER_NAME = nonEmptyString(WORKER_NAME_MAX)

const FIELDS: ReadonlySet<string> = new Set([
  ...CONSUMER_REQUEST_FIELDS,
  'max_messages',
  'wait_ms',
  'has_others',
  'defer_last_attempts',
  'share_last_attempts',
  'starts_at_once',
  'member',
  'worker',
])

/** @throws BrokerError INVALID_REQUEST */
export function parseConsumeRequest(input: unknown): ConsumeRequest {
  const fields = new RequestFields(input, FIELDS)
  const { consumerId, topic, topicField } = consumerRequestOf(fields)
  const member = fields.value('member')
  const worker = fields.value('worker')
  const messagesMax = fields.integer('max_messages', { min: 1, max: CONSUMED_MESSAGES_MAX })
  const waitMs = fields.integer('wait_ms', { min: 0, max: WAIT_MS_MAX }) ?? 0
  const hasOthers = fields.boolean('has_others')
  const defersLast = fields.boolean('defer_last_attempts') || undefined
  return {
    consumerId,
    topic,
    topicField,
    messagesMax,
    waitMs,
    hasOthers: hasOthers || defersLast,
    defersLast,
    sharesLast: fields.boolean('share_last_attempts') || undefined,
    startsAtOnce: fields.boolean('starts_at_once') || undefined,
    member: member === undefined ? undefined : toConsumerGroupName(member, 'member'),
    worker: worker === undefined ? undefined : WORKER_NAME.parse(worker, 'worker'),
  }
}
