import { defineOperation } from '../definition/operation.js'
import { EXAMPLE_QUEUE, QUEUE_ERRORS, queueInBody, QueuePause } from './shared/queue.js'

export const getQueueStatus = defineOperation({
  method: 'POST',
  path: '/queue/status',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}', 'view'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'Check whether a queue is paused',
  description:
    'Returns whether a consumer group is paused in all of the topics at one moment. It fails if another group has replaced it.',
  request: queueInBody,
  response: QueuePause,
  example: { body: EXAMPLE_QUEUE },
  errors: QUEUE_ERRORS,
})
