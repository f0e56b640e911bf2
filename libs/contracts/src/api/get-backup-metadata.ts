import Type from 'typebox'
import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { BareSuccess } from '../definition/response.js'

export const getBackupMetadata = defineOperation({
  method: 'GET',
  path: '/backup/metadata',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'idempotent',
  tag: 'Backup',
  summary: 'Read the metadata for a backup',
  description:
    'Returns the topics, clients and hashed access keys, with every change that was acknowledged before the request. Use `sluice backup`, which sends the backup requests in an order that loses no message.',
  request: NO_FIELDS,
  response: BareSuccess({
    metadata: Type.Object({}, { description: 'A snapshot of the metadata, in an internal format.' }),
    access_control: Type.Boolean({
      description: 'Whether requests to the cluster need an access key or a token.',
    }),
  }),
})
