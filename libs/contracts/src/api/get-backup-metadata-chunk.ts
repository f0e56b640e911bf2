import Type from 'typebox'
import { optional, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BareSuccess, Text } from '../definition/response.js'
import { nonEmptyString, OFFSET } from '../definition/value-types.js'

export const getBackupMetadataChunk = defineOperation({
  method: 'GET',
  path: '/backup/metadata/chunks',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'idempotent',
  tag: 'Backup',
  summary: 'Read the metadata in chunks',
  description:
    'Returns the snapshot of `GET /backup/metadata` in compressed chunks, so that it can have any size.',
  request: validated(
    {
      query: {
        snapshot: optional(
          nonEmptyString(64),
          'The snapshot to continue reading. If it has expired or the leader has changed, the response is the first chunk of a new snapshot.',
        ),
        chunk: withDefault(OFFSET, 0, 'The number of chunks of that snapshot that the client already has.'),
      },
    },
    ({ snapshot, chunk }) => ({ snapshot, chunk }),
  ),
  response: BareSuccess({
    snapshot: Text('The id of the snapshot.'),
    last: Type.Boolean({ description: 'Whether this chunk completes the snapshot.' }),
    data: Text('The chunk in base64. Its format is internal.'),
    access_control: Type.Boolean({
      description: 'Whether requests to the cluster need an access key or a token.',
    }),
  }),
  errors: ['UNSUPPORTED_VERSION'],
})
