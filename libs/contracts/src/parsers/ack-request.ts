import { type DeliveredMessage, distinct, parseAckId } from '../ack-id.js'
import { list, OFFSETS, toPartitionNumber, type ValueType } from '../definition/value-types.js'
import { invalidField, RequestFields } from '../request-fields.js'
import { CONSUMED_MESSAGES_MAX } from './consume-request.js'
import { CONSUMER_REQUEST_FIELDS, type ConsumerRequest, consumerRequestOf } from './consumer-request.js'
import { type AckedResults, parseResults } from './job-values.js'

/** Acknowledges the message at an offset and all earlier messages of its partition. */
export interface AckRequest extends ConsumerRequest {
  readonly partition: number
  readonly offset: number
}

/** A request about individual leased messages: an ack, a nack, a release or an extension. */
export interface SettleMessagesRequest extends ConsumerRequest {
  readonly messages: readonly DeliveredMessage[]
  /** Only in an ack. */
  readonly logEpoch?: number
  /** Only in an ack. */
  readonly results?: AckedResults
  /** Only in an ack. */
  readonly mayWait?: true
  /** Only in an ack. */
  readonly discards?: true
}

const ACK_ID_LIST = list({ schema: { type: 'string' }, parse: parseAckId }, CONSUMED_MESSAGES_MAX)

export const ACK_IDS: ValueType<readonly DeliveredMessage[]> = {
  schema: ACK_ID_LIST.schema,
  parse: (value, field) => distinct(ACK_ID_LIST.parse(value, field)),
}

const POSITION_FIELDS: ReadonlySet<string> = new Set([...CONSUMER_REQUEST_FIELDS, 'partition', 'offset'])
const MESSAGES_FIELDS: ReadonlySet<string> = new Set([
  ...CONSUMER_REQUEST_FIELDS,
  'ack_ids',
  'log_epoch',
  'may_wait',
  'discard',
  'results',
  'result_errors',
])

/** @throws BrokerError INVALID_REQUEST */
export function parseAck(body: unknown): AckRequest {
  const fields = new RequestFields(body, POSITION_FIELDS)
  const request = consumerRequestOf(fields)
  const named = fields.value('partition')
  const partition = named === undefined ? undefined : toPartitionNumber(named, request.topic, 'partition')
  const offset = fields.integer('offset', OFFSETS)
  if (partition === undefined) throw invalidField('partition', 'is missing')
  if (offset === undefined) throw invalidField('offset', 'is missing')
  return { ...request, partition, offset }
}

/** @throws BrokerError INVALID_REQUEST */
export function parseAckMessages(body: unknown): SettleMessagesRequest {
  const fields = new RequestFields(body, MESSAGES_FIELDS)
  const messages = ACK_IDS.parse(fields.value('ack_ids'), 'ack_ids')
  const logEpoch = fields.integer('log_epoch', OFFSETS)
  const results = parseResults(fields, messages)
  return {
    messages,
    ...consumerRequestOf(fields),
    ...(logEpoch !== undefined && { logEpoch }),
    ...(results !== undefined && { results }),
    ...(fields.boolean('may_wait') && { mayWait: true }),
    ...(fields.boolean('discard') && { discards: true }),
  }
}
