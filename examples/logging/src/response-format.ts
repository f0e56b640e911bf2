import type { OwnStatus } from './node-status.js'
import { LISTED_MAX, type LogRecord } from './record.js'

/** How the API under one path prefix presents records and roles. */
export interface ResponseFormat {
  readonly prefix: string
  /** The default `limit` of `GET /logs/`. Without a limit, too many matches are an error. */
  readonly limit?: number
  record(record: LogRecord): object
  status(status: OwnStatus): object
}

/** Adds the earlier system's `name` for the service. */
export const CURRENT: ResponseFormat = {
  prefix: '',
  record: (record) => ({ ...record, name: record.service }),
  status: (status) => status,
}

/** For clients of the earlier system, which expect other values in `role` and `timestamp`, and send no filters. */
export const LEGACY: ResponseFormat = {
  prefix: '/legacy',
  limit: LISTED_MAX,
  record: (record) => ({
    ...CURRENT.record(record),
    timestamp: new Date(record.timestamp).toISOString().replace('Z', ''),
    // The old pages display this field. No password is stored, so it is always empty.
    password: '',
  }),
  status: (status) => ({ ...status, role: status.is_leader ? 'LEADER' : 'FOLLOWER' }),
}
