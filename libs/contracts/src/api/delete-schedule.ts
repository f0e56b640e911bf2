import { defineOperation } from '../definition/operation.js'
import { Flag, Success } from '../definition/response.js'
import { scheduledInPath } from './shared/scheduled.js'

export const deleteSchedule = defineOperation({
  method: 'DELETE',
  path: '/topics/{topic}/schedules/{schedule_id}',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'deduplicated-cancel',
  tag: 'Delays and schedules',
  summary: 'Delete a schedule',
  description:
    'Removes a recurring schedule. A tick that is already on its way to the topic is still delivered.',
  request: scheduledInPath,
  response: Success({ deleted: Flag('False if the topic had no schedule with this id.') }),
  example: { params: { topic: 'reports', schedule_id: 'nightly' } },
  errors: ['TOPIC_NOT_FOUND'],
})
