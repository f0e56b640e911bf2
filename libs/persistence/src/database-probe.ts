import { sql } from 'kysely'
import { CRASH_SAFETY_OFF, type CrashSafetySetting } from './connection/crash-safety.js'
import type { Database } from './connection/database.js'
import { prepared } from './connection/prepared-statements.js'

/** Below 2^26, so that the product of two remainders is a safe integer. */
const PRIME = 67_108_859

/** One partition's term of the checksum: 0 if nothing is stored for it. */
export function appliedChecksumOf(groupId: number, appliedIndex: number): number {
  return ((groupId % PRIME) * (appliedIndex % PRIME)) % PRIME
}

export interface DatabaseProbe {
  /** The sum of `appliedChecksumOf` over all partitions, which changes with any applied index. */
  readonly appliedChecksum: number
  /** The Raft log index up to which the metadata tables are written. */
  readonly metadataIndex: number
  readonly settingsOff: readonly CrashSafetySetting[]
  /**
   * Identifies the running server by its start time in microseconds, which any role can read through any address or
   * pooler. The system identifier would not do, because cloned machines share it.
   */
  readonly serverId: string
}

const PROBE = sql.raw(`
  SELECT coalesce(sum((group_id % ${PRIME}) * (applied_index % ${PRIME}) % ${PRIME}), 0)::bigint AS "appliedChecksum",
    coalesce((SELECT applied_index FROM metadata_state), 0) AS "metadataIndex",
    ${CRASH_SAFETY_OFF} AS "settingsOff",
    extract(epoch FROM pg_postmaster_start_time())::text AS "serverId"
  FROM partition_state`)

/** Reads with one query what a broker needs to tell whether its database has lost data, or could lose it. */
export async function probeDatabase(db: Database): Promise<DatabaseProbe> {
  const { rows } = await prepared<DatabaseProbe>`${PROBE}`.execute(db)
  return rows[0]!
}
