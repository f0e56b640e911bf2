import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Strict, Success } from '../definition/response.js'
import { NextAfter, pageFields, type PageRequest } from './shared/optional-pages.js'
import { topicDetails } from './shared/topic.js'

export const listTopics = defineOperation({
  method: 'GET',
  path: '/topics',
  servedBy: 'write-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Topics',
  summary: 'List topics',
  description: 'Returns the name, partitions and settings of every topic.',
  request: validated({ query: pageFields }, (page): PageRequest => page),
  response: Success({
    topics: List(Type.String(), 'Names of the topics.'),
    details: List(Strict(topicDetails), 'The partitions and settings of each topic.'),
    next_after: NextAfter,
  }),
})
