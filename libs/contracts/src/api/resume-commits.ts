import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Text } from '../definition/response.js'
import { nonEmptyString } from '../definition/value-types.js'

export const resumeCommits = defineOperation({
  method: 'POST',
  path: '/backup/commits/resume',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'idempotent',
  tag: 'Backup',
  summary: 'Resume the commits of Kafka transactions',
  description: "Ends a backup's pause. It succeeds even if the pause has ended already.",
  request: validated(
    { body: { pause_id: required(nonEmptyString(64), 'The id of the pause.') } },
    ({ pause_id }) => ({ id: pause_id }),
  ),
  response: BareSuccess({
    token: Text(
      'Equals the token of the pause only if it lasted until now. An expiry or a change of coordinator ends it early.',
    ),
  }),
  example: { body: { pause_id: 'b41c07' } },
})
