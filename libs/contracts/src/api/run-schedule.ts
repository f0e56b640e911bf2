import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { Flag, Success, Text } from '../definition/response.js'
import { messagePosition } from './shared/message.js'
import { scheduledInPath } from './shared/scheduled.js'

export const runSchedule = defineOperation({
  method: 'POST',
  path: '/topics/{topic}/schedules/{schedule_id}/run',
  servedBy: 'write-manager',
  scopes: ['publish:{topic}'],
  retry: 'deduplicated-publish',
  tag: 'Delays and schedules',
  summary: 'Run a schedule now',
  description:
    "Publishes the schedule's message immediately, and returns its position. The next tick does not change.",
  request: scheduledInPath,
  response: Success({
    ...messagePosition,
    skipped: Flag(
      'True if nothing was published, because the schedule has `overlap: skip` and its previous run is unfinished. The position is then that of the previous run.',
    ),
    reason: Type.Optional(Text('Why the run was skipped. It names the groups that the schedule waits for.')),
  }),
  example: { params: { topic: 'reports', schedule_id: 'nightly' } },
  errors: ['TOPIC_NOT_FOUND', 'SCHEDULE_NOT_FOUND'],
})
