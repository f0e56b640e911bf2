import { BrokerError } from '@sluice/domain'
import Type from 'typebox'
import { required, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Count, Flag, List, Strict, Success, TopicName } from '../definition/response.js'
import { BOOLEAN, choice } from '../definition/value-types.js'
import { GroupName } from './shared/group.js'
import { type ClientFilter, clientFilterFields } from './shared/health.js'

export interface ClientDeletion extends ClientFilter {
  readonly type: 'producer' | 'consumer'
  readonly includesGroups: boolean
  readonly isDryRun: boolean
}

export const deleteClients = defineOperation({
  method: 'POST',
  path: '/clients/delete',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'client-only',
  tag: 'Cluster',
  summary: 'Delete dead clients',
  description:
    'Deletes the dead producers or consumers that match the filters, with their positions. One request deletes at most 10,000.',
  request: validated(
    {
      body: {
        type: required(choice(['producer', 'consumer']), 'The type of client to delete.'),
        ...clientFilterFields,
        include_groups: withDefault(
          BOOLEAN,
          false,
          'Also deletes dead consumer groups, except those whose leases may still run, and those in which a replacement with a narrower filter may have left jobs behind.',
        ),
        dry_run: withDefault(BOOLEAN, false, 'Counts all matching clients, and deletes nothing.'),
      },
      isBulk: true,
    },
    ({ type, topic, inactive_ms, include_groups, dry_run }): ClientDeletion => {
      if (include_groups && type === 'producer')
        throw new BrokerError('INVALID_REQUEST', 'include_groups requires "type": "consumer"', {
          field: 'include_groups',
        })
      return { type, topic, inactiveMs: inactive_ms, includesGroups: include_groups, isDryRun: dry_run }
    },
  ),
  response: Success({
    count: Count('The number of clients that were deleted, or with `dry_run`, that match.'),
    groups: Type.Optional(
      List(
        Strict({ group: GroupName, topic: TopicName }),
        'With `include_groups`: the groups among the first 10,000 of them.',
      ),
    ),
    has_more: Flag('Whether another request is needed to delete the remaining matches.'),
  }),
  errors: ['TOPIC_NOT_FOUND'],
  example: { body: { type: 'producer', inactive_ms: 604_800_000 } },
})
