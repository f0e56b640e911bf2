import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { List, Strict, Success } from '../definition/response.js'
import { groupInTopic, GroupName } from './shared/group.js'

export const listGroups = defineOperation({
  method: 'GET',
  path: '/groups',
  servedBy: 'read-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Consumer groups',
  summary: 'List consumer groups',
  description: 'Returns the consumer groups of all topics, with their settings.',
  request: NO_FIELDS,
  response: Success({
    groups: List(
      Strict({ group: GroupName, ...groupInTopic }),
      'One entry for each topic that a group consumes.',
    ),
  }),
})
