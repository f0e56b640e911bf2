import { defineOperation } from '../definition/operation.js'
import { Flag, Success } from '../definition/response.js'
import { scheduledInPath } from './shared/scheduled.js'

export const cancelScheduled = defineOperation({
  method: 'DELETE',
  path: '/topics/{topic}/scheduled/{schedule_id}',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'deduplicated-cancel',
  tag: 'Delays and schedules',
  summary: 'Cancel a delayed message',
  description: 'Removes the waiting delayed message that has this name (`schedule_id`).',
  request: scheduledInPath,
  response: Success({
    cancelled: Flag(
      'True if the message will never be delivered. False if no message with this id was waiting, for example because it is already in the topic or on its way there.',
    ),
  }),
  example: { params: { topic: 'reminders', schedule_id: 'order-7' } },
  errors: ['TOPIC_NOT_FOUND'],
})
