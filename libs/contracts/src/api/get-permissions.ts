import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { List, Strict, Success, Text } from '../definition/response.js'

export const getPermissions = defineOperation({
  method: 'GET',
  path: '/permissions',
  servedBy: 'write-manager',
  scopes: ['any'],
  retry: 'idempotent',
  tag: 'Access keys',
  summary: 'Get your permissions',
  description:
    "Returns the operations that the scopes of the request's own access key or token allow. Without access control, it returns all operations.",
  request: NO_FIELDS,
  response: Success({
    permissions: List(
      Strict({
        operation: Text('The `operationId` in the OpenAPI document, such as `createTopic`.'),
        topics: Type.Optional(
          List(
            Type.String(),
            'The topics for which the operation is allowed, as names or as prefixes followed by `*`. Absent if the permission does not depend on a topic.',
          ),
        ),
      }),
      'The allowed operations.',
    ),
  }),
})
