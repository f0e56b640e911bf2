import { required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success } from '../definition/response.js'
import { STRING, type ValueType } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import { accessKeyDetails } from './shared/access-key.js'

const KEY_ID: ValueType<string> = {
  schema: STRING.schema,
  parse(value, field) {
    if (typeof value === 'string' && /^[0-9a-z]{1,40}$/.test(value)) return value
    // The message omits the value: it may be a complete key, whose secret must not reach a response or a log.
    throw invalidField(field, 'must be the id of an access key, as listed by GET /access-keys')
  },
}

export const revokeAccessKey = defineOperation({
  method: 'DELETE',
  path: '/access-keys/{key_id}',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'client-only',
  tag: 'Access keys',
  summary: 'Revoke an access key',
  description:
    'Revokes an access key. Later requests with the key are rejected, and its open streams are closed.',
  request: validated(
    { params: { key_id: required(KEY_ID, 'Id of the key, as listed by `GET /access-keys`.') } },
    ({ key_id }) => key_id,
  ),
  response: Success({ key_id: accessKeyDetails.key_id }),
  example: { params: { key_id: 'k3y1d' } },
  errors: ['ACCESS_KEY_NOT_FOUND', 'LAST_ACCESS_KEY'],
})
