import { toScope } from '../access/scopes.js'
import { optional, required } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Success, Text } from '../definition/response.js'
import { integer, list, nonEmptyString, STRING, TIME } from '../definition/value-types.js'
import { invalidField } from '../request-fields.js'
import { accessKeyDetails } from './shared/access-key.js'

export interface CreateAccessKeyRequest {
  readonly scopes: readonly string[]
  readonly name: string | undefined
  /** In milliseconds since the epoch. If absent, the key does not expire. */
  readonly expiresAt: number | undefined
  /** In requests. Undefined if the key has no rate limit. */
  readonly limit: { readonly perSecond: number; readonly burst: number } | undefined
}

const REQUEST_COUNT = integer({ min: 1, max: 1_000_000 })

export const createAccessKey = defineOperation({
  method: 'POST',
  path: '/access-keys',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'none',
  tag: 'Access keys',
  summary: 'Create an access key',
  description:
    'Creates an access key (an API key) with the given scopes. Its secret appears only in this response.',
  request: validated(
    {
      body: {
        scopes: required(
          list({ schema: STRING.schema, parse: toScope }, 100),
          'What the key allows, such as `publish:orders.*`, `consume:*`, `transact:billing-*`, `admin:*` or `view`.',
        ),
        name: optional(nonEmptyString(200), 'A label that says who uses the key.'),
        expires_at: optional(TIME, 'When the key expires. By default it never does.'),
        calls_per_second: optional(
          REQUEST_COUNT,
          'A rate limit in requests per second, shared by all clients of the key. By default there is none.',
        ),
        burst: optional(
          REQUEST_COUNT,
          'Number of requests that are allowed at once after an idle period. It must be at least `calls_per_second`, which is the default.',
        ),
      },
    },
    ({ scopes, name, expires_at, calls_per_second, burst }): CreateAccessKeyRequest => ({
      scopes: [...new Set(scopes)],
      name,
      expiresAt: expires_at,
      limit: rateLimitOf(calls_per_second, burst),
    }),
  ),
  response: Success({
    ...accessKeyDetails,
    key: Text('The complete key, including its secret. It cannot be retrieved again.'),
  }),
  example: {
    body: { name: 'web shop', scopes: ['publish:orders.*', 'consume:prices'], calls_per_second: 100 },
  },
  errors: ['ACCESS_CONTROL_OFF', 'ACCESS_KEY_LIMIT'],
})

function rateLimitOf(
  perSecond: number | undefined,
  burst: number | undefined,
): CreateAccessKeyRequest['limit'] {
  if (perSecond === undefined) {
    if (burst !== undefined) throw invalidField('burst', 'is only valid together with calls_per_second')
    return undefined
  }
  if (burst !== undefined && burst < perSecond)
    throw invalidField('burst', `must be at least calls_per_second (${perSecond}), not ${burst}`)
  return { perSecond, burst: burst ?? perSecond }
}
