import { BrokerError, type BrokerId, toBrokerId } from '@sluice/domain'
import { RequestFields, shown } from './request-fields.js'

export interface SqlRequest {
  readonly brokerId: BrokerId
  /** SELECT, VALUES, TABLE or WITH, as the broker's database finds out. */
  readonly query: string
  readonly rowsMax: number
}

export const QUERY_CHARACTERS_MAX = 20_000
export const SQL_ROWS = { min: 1, max: 1000, default: 100 } as const
const FIELDS: ReadonlySet<string> = new Set(['broker_id', 'query', 'rows_max'])

/** @param fields of the path and the body together. @throws BrokerError INVALID_REQUEST */
export function parseSqlRequest(fields: unknown): SqlRequest {
  const reader = new RequestFields(fields, FIELDS)
  const query = reader.value('query')
  if (typeof query !== 'string' || query.trim() === '' || query.length > QUERY_CHARACTERS_MAX)
    throw new BrokerError(
      'INVALID_REQUEST',
      `query must be SQL of at most ${QUERY_CHARACTERS_MAX} characters, not ${shown(query)}`,
      { field: 'query' },
    )
  if (query.includes('\0'))
    throw new BrokerError(
      'INVALID_REQUEST',
      'query contains a NUL character, which PostgreSQL does not accept',
      { field: 'query' },
    )
  return {
    brokerId: toBrokerId(reader.value('broker_id')),
    query,
    rowsMax: reader.integer('rows_max', SQL_ROWS) ?? SQL_ROWS.default,
  }
}
