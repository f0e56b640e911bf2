import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Text } from '../definition/response.js'
import { integer, nonEmptyString } from '../definition/value-types.js'
import { COMMIT_PAUSE_MS_MAX } from '../rpc/transaction-admin.js'

export const pauseCommits = defineOperation({
  method: 'POST',
  path: '/backup/commits/pause',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'idempotent',
  tag: 'Backup',
  summary: 'Pause the commits of Kafka transactions for a backup',
  description:
    'Responds once every transaction is committed in all its partitions and groups, or in none. Later commits wait until the pause ends.',
  request: validated(
    {
      body: {
        pause_id: required(nonEmptyString(64), 'A unique id for this pause.'),
        duration_ms: required(
          integer({ min: 1, max: COMMIT_PAUSE_MS_MAX }),
          'The pause ends automatically after this time.',
        ),
      },
    },
    ({ pause_id, duration_ms }) => ({ id: pause_id, durationMs: duration_ms }),
  ),
  response: BareSuccess({ token: Text('Compare it with the token of the response that ends the pause.') }),
  example: { body: { pause_id: 'b41c07', duration_ms: 100 } },
})
