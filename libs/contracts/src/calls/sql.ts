import { BrokerError } from '@sluice/domain'

/** A user's SQL query for the database of a broker. */
export interface SqlCall {
  readonly query: string
  readonly rowsMax: number
}

/** @throws BrokerError INVALID_REQUEST */
export function parseSqlCall(value: unknown): SqlCall {
  const { query, rowsMax } = (value ?? {}) as Readonly<Record<string, unknown>>
  if (
    typeof query === 'string' &&
    typeof rowsMax === 'number' &&
    Number.isSafeInteger(rowsMax) &&
    rowsMax > 0
  )
    return { query, rowsMax }
  throw new BrokerError('INVALID_REQUEST', 'a SQL request needs a query string and a positive rowsMax', {
    outcome: 'no',
  })
}

/** The first rows of a query's result. */
export interface SqlResponse {
  readonly columns: readonly string[]
  readonly rows: readonly (readonly (string | null)[])[]
  /** The result has more rows than were returned. */
  readonly isCut: boolean
}
