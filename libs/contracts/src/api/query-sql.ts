import Type from 'typebox'
import { required, withDefault } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { Flag, List, Nullable, Success } from '../definition/response.js'
import { converted, integer, nonEmptyString } from '../definition/value-types.js'
import { invalidField, mergedFields } from '../request-fields.js'
import { brokerIdField } from './shared/broker.js'

const SQL = converted(nonEmptyString(20_000), (query, field) => {
  if (query.trim() === '') throw invalidField(field, 'contains only whitespace; send a SQL query')
  if (query.includes('\0'))
    throw invalidField(field, 'contains a NUL character, which PostgreSQL does not accept')
  return query
})

export const querySql = defineOperation({
  method: 'POST',
  path: '/broker/{broker_id}/sql',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'none',
  tag: 'Brokers',
  summary: 'Run a SQL query',
  description:
    "Runs a read-only query on a broker's PostgreSQL database. That database only has the partitions of which the broker holds a replica.",
  request: validated(
    {
      params: { broker_id: brokerIdField },
      body: {
        query: required(
          SQL,
          'A `SELECT`, `VALUES`, `TABLE` or `WITH` query. It times out after ten seconds.',
        ),
        rows_max: withDefault(integer({ min: 1, max: 1000 }), 100, 'Maximum number of rows to return.'),
      },
      input: ({ body }) => mergedFields(body),
      tolerated: ['broker_id'],
    },
    ({ broker_id, query, rows_max }) => ({ brokerId: broker_id, query, rowsMax: rows_max }),
  ),
  response: Success({
    columns: List(Type.String(), 'Names of the columns.'),
    rows: List(
      Type.Array(Nullable(Type.String())),
      "The rows. Each has one value per column, in PostgreSQL's text format. Long values are truncated and end with `…`.",
    ),
    more: Flag('Whether the query has more rows than were returned.'),
    missing_partitions: List(
      Type.String(),
      'The first 100 partitions of which the broker holds no replica. The result has none of their data.',
    ),
  }),
  example: { params: { broker_id: 1 }, body: { query: 'SELECT name FROM topics', rows_max: 10 } },
  errors: ['BROKER_NOT_FOUND', 'BROKER_UNREACHABLE', 'SQL_ROLE_MISSING'],
})
