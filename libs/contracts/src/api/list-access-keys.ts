import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { List, Strict, Success } from '../definition/response.js'
import { NextAfter, pageFields, type PageRequest } from './shared/optional-pages.js'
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
  request: validated({ query: pageFields }, (page): PageRequest => page),
  response: Success({
    access_keys: List(Strict(accessKeyDetails), 'The keys, oldest first.'),
    next_after: NextAfter,
  }),
})
