import type { CursorGrant, CursorRow } from '@sluice/partition'
import type { Database } from './database.js'
import { isPlainJson, storableTextOf, type ToStorable, toAsciiJson } from './storable-text.js'

/**
 * A delivery in `consumer_cursors.grants`. A handler's error is the only client text in it. When the database cannot
 * store that text, `lease.error` holds a readable substitute, and `exactError` holds the original, so that a replica has
 * the same state after a restart as one that kept running.
 */
interface StoredGrant extends CursorGrant {
  readonly exactError?: {
    /** The original error, as an ASCII-only JSON string. */
    readonly json: string
    /**
     * The substitute in `lease.error`. If they differ, an earlier version has replaced the error and kept this field.
     */
    readonly substitute: string
  }
}

/** Returns the JSON of each row's deliveries. */
export async function encodeGrants(db: Database, rows: readonly CursorRow[]): Promise<readonly string[]> {
  const encoded = rows.map(({ grants }) => JSON.stringify(grants))
  if (encoded.every(isPlainJson)) return encoded
  const toStorable = await storableTextOf(db)
  return rows.map(({ grants }) => JSON.stringify(grants.map((grant) => toStoredGrant(grant, toStorable))))
}

export function decodeGrants(stored: unknown): readonly CursorGrant[] {
  return (stored as readonly StoredGrant[]).map(({ exactError, ...grant }) =>
    exactError === undefined || grant.lease?.error !== exactError.substitute
      ? grant
      : { ...grant, lease: { ...grant.lease, error: JSON.parse(exactError.json) as string } },
  )
}

function toStoredGrant(grant: CursorGrant, toStorable: ToStorable): StoredGrant {
  const { lease } = grant
  if (lease?.error === undefined) return grant
  const substitute = toStorable(lease.error)
  if (substitute === lease.error) return grant
  return {
    ...grant,
    lease: { ...lease, error: substitute },
    exactError: { json: toAsciiJson(lease.error), substitute },
  }
}
