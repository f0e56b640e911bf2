import { defineOperation } from '../definition/operation.js'
import { NO_FIELDS } from '../definition/request.js'
import { List, Strict, Success } from '../definition/response.js'
import { accessKeyDetails } from './shared/access-key.js'

export const listAccessKeys = defineOperation({
  method: 'GET',
  path: '/access-keys',
  servedBy: 'write-manager',
  scopes: ['view'],
  retry: 'idempotent',
  tag: 'Access keys',
  summary: 'List access keys',
  description: 'Returns all access keys without their secrets.',
  request: NO_FIELDS,
  response: Success({ access_keys: List(Strict(accessKeyDetails), 'The keys, oldest first.') }),
})
