import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success, Text } from '../definition/response.js'
import { NAME } from '../definition/value-types.js'
import { CONSUMER_ERRORS, consumerFields, consumerOf, EXAMPLE_CONSUMER } from './shared/consumer.js'

export const leave = defineOperation({
  method: 'POST',
  path: '/consumer/leave',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  isCommonPath: true,
  tag: 'Consumer groups',
  summary: 'Leave a consumer group',
  description:
    "With `order: partition`: reassigns a member's partitions to the other members immediately, instead of after `lease_ms` of inactivity.",
  request: validated(
    { body: { ...consumerFields, member: required(NAME, 'Name of the member that leaves.') } },
    (values) => ({ ...consumerOf(values), member: values.member }),
  ),
  response: Success({ member: Text('Name of the member that left.') }),
  example: { body: { ...EXAMPLE_CONSUMER, member: 'worker-1' } },
  errors: CONSUMER_ERRORS,
})
