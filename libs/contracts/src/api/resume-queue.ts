import { defineOperation } from '../definition/operation.js'
import { EXAMPLE_QUEUE, QUEUE_ERRORS, queueInBody, QueuePause } from './shared/queue.js'

export const resumeQueue = defineOperation({
  method: 'POST',
  path: '/queue/resume',
  servedBy: 'read-manager',
  scopes: ['consume:{topic}'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'Resume a queue',
  description:
    'Resumes a consumer group in all of the topics atomically. It changes nothing unless every topic has the group, and no other group has replaced it.',
  request: queueInBody,
  response: QueuePause,
  example: { body: EXAMPLE_QUEUE },
  errors: QUEUE_ERRORS,
})
