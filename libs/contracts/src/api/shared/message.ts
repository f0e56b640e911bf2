import Type from 'typebox'
import { Count, List, Marker, PartitionName, Positive, Strict, Text } from '../../definition/response.js'
import { jobOptionDetails } from '../../parsers/job-options.js'

const Base64 = (description: string) => Type.Optional(Type.String({ contentEncoding: 'base64', description }))

export const messagePosition = {
  partition: PartitionName,
  offset: Count('Offset of the message in its partition.'),
  timestamp: Type.Integer({ description: 'Timestamp of the message, in milliseconds since the epoch.' }),
}

export const deliveredMessage = {
  ...messagePosition,
  clock_offset_ms: Type.Optional(
    Type.Number({
      description:
        'The clock offset that the producer reported. Add it to `timestamp` to get the corrected time.',
    }),
  ),
  dedup_key: Type.Optional(Text('The deduplication key that the producer sent.')),
  message: Type.Optional(Text('The message value, if it is valid UTF-8.')),
  message_base64: Base64('The message value, if it is not valid UTF-8.'),
  tombstone: Marker('The message value is null, and `message` is empty.'),
  key: Type.Optional(Text('The message key, if it is valid UTF-8.')),
  key_base64: Base64('The message key, if it is not valid UTF-8.'),
  headers: Type.Optional(Type.Record(Type.String(), Type.String(), { description: 'The message headers.' })),
  header_list: Type.Optional(
    List(
      Strict({
        name: Text('The header name.'),
        value_base64: Base64('The header value. Absent if the value is null.'),
      }),
      'The exact headers, in order. Present only if `headers` cannot represent them, as when a Kafka producer sent a binary value, a null value or a repeated name.',
    ),
  ),
  job_options: Type.Optional(
    Strict(
      {
        ...jobOptionDetails,
        expires_at: Type.Optional(Count("The job's deadline, in milliseconds since the epoch.")),
      },
      { description: "The job's own options, as fields of a produce request. Absent if it has none." },
    ),
  ),
  log_epoch: Type.Optional(
    Positive(
      'With `ack: each`: identifies the message together with `partition` and `offset`, even if a restored cluster reuses the offset. Absent if the message was stored without one.',
    ),
  ),
  job_id: Type.Optional(
    Text('With `ack: each`: the id of the job, for the routes that report, cancel or retry it.'),
  ),
  receipt_id: Type.Optional(
    Text('The job id that a delayed or outbox message got when it was published, instead of a position.'),
  ),
  ack_id: Type.Optional(
    Text('With `ack: each`: identifies this delivery in ack, nack, release and extend requests.'),
  ),
  expires_in_ms: Type.Optional(
    Count('With `ack: each`: the time left until the job expires. Release it if it has not started by then.'),
  ),
  retry_delay_ms: Type.Optional(
    Count(
      'With `expires_in_ms`: the delay after a nack of this attempt, unless the nack has `delay_ms`. No attempt follows once the time left is shorter.',
    ),
  ),
  late: Marker('With `order: time`: messages with later timestamps were already delivered.'),
  delivery_count: Type.Optional(
    Positive('With `ack: each`: how many times the message has been delivered, including this delivery.'),
  ),
  priority: Type.Optional(
    Type.Integer({ description: "With `ack: each`: the job's priority, unless it is 0." }),
  ),
  has_own_delay: Marker("With `ack: each`: the job's own options replace the group's `retry_delay_ms`."),
  max_deliveries: Type.Optional(
    Positive("With `ack: each`: the job's own delivery limit, which overrides the group's."),
  ),
  stalls_left: Type.Optional(
    Count(
      'In a group with `max_stalls`: how many more leases of the job, including this one, can expire without failing it.',
    ),
  ),
  previous_lease_expired: Marker(
    'With `ack: each`: the previous attempt ended because its lease expired, as after a crash of its worker.',
  ),
  is_last_attempt: Marker(
    'With `ack: each`: no attempt follows a nack, because this is the last one, or the retry would begin after the deadline.',
  ),
  last_attempt: Marker(
    'With `ack: each`: process this message separately from others, because a crash would dead-letter it. Unlike `is_last_attempt`, it does not mark every last attempt.',
  ),
}
