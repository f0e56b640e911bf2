import { optional, required, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, Success } from '../definition/response.js'
import { converted, integer, list, NAME } from '../definition/value-types.js'
import { CONSUMED_MESSAGES_MAX } from '../parsers/consume-request.js'
import { invalidField } from '../request-fields.js'
import { RATE } from './shared/consumer-settings.js'
import { CONSUMER_ERRORS, consumerFields, consumerOf, EXAMPLE_CONSUMER } from './shared/consumer.js'

const OTHER_TOPICS_MAX = 99
const PERMITS = integer({ min: 0, max: CONSUMED_MESSAGES_MAX })
const POSITIVE_RATE = converted(RATE, (rate, field) => {
  if (rate === 0) throw invalidField(field, 'must be above 0')
  return rate
})

export const takePermits = defineOperation({
  method: 'POST',
  path: '/consumer/permits',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'none',
  isCommonPath: true,
  tag: 'Consumer groups',
  summary: 'Take permits from a shared rate limit',
  description:
    'Paces workers that take one permit before they handle each message. The workers of a group share a limit if they have a topic in common. Consume requests do not check for permits. To retry this request, omit `unused`.',
  request: validated(
    {
      body: {
        ...consumerFields,
        other_topics: optional(
          list(NAME, OTHER_TOPICS_MAX),
          "The worker's other topics. Each needs the consumer's group, and the `consume` scope.",
        ),
        per_second: required(POSITIVE_RATE, 'The limit, in messages per second. It must be above 0.'),
        max_permits: withDefault(PERMITS, 1, 'Maximum number of permits to take.'),
        batch_size: withDefault(
          integer({ min: 1, max: CONSUMED_MESSAGES_MAX }),
          1,
          'The available permits are rounded up to a multiple of this number. Later requests wait correspondingly longer.',
        ),
        unused: withDefault(PERMITS, 0, 'Number of permits to return from the previous response.'),
      },
    },
    (values) => ({
      ...consumerOf(values),
      otherTopics: values.other_topics ?? [],
      demand: {
        perSecond: values.per_second,
        count: values.max_permits,
        batchSize: values.batch_size,
        unused: values.unused,
      },
    }),
  ),
  response: Success({
    permits: Count('Number of messages that the worker may start now.'),
    retry_after_ms: Count('Time until the next permit, in milliseconds.'),
  }),
  example: { body: { ...EXAMPLE_CONSUMER, per_second: 10 } },
  errors: [...CONSUMER_ERRORS, 'GROUP_NOT_FOUND'],
})
