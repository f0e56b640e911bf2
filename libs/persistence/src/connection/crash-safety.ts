import { type Kysely, sql } from 'kysely'
import type { Tables } from './tables.js'

/** The PostgreSQL settings without which a crash can lose or corrupt committed transactions. */
export const CRASH_SAFETY_SETTINGS = ['fsync', 'full_page_writes'] as const

export type CrashSafetySetting = (typeof CRASH_SAFETY_SETTINGS)[number]

/** SQL for the array of crash safety settings that are off. They can change while the server runs. */
export const CRASH_SAFETY_OFF = `array_remove(ARRAY[${CRASH_SAFETY_SETTINGS.map(
  (name) => `CASE current_setting('${name}') WHEN 'off' THEN '${name}' END`,
).join(', ')}], NULL)`

export async function crashSafetyOff(db: Kysely<Tables>): Promise<readonly CrashSafetySetting[]> {
  const { rows } = await sql<{
    names: CrashSafetySetting[]
  }>`SELECT ${sql.raw(CRASH_SAFETY_OFF)} AS names`.execute(db)
  return rows[0]!.names
}

/**
 * Returns a statement that makes commits durable before they are confirmed, whatever the server, database or user
 * settings, because the broker truncates its Raft log up to the last confirmed flush. It replaces `off` with `local`,
 * which, unlike `on`, does not wait for standbys. Any other value is at least as safe, and is kept.
 */
export function commitsOnDisk(scope: 'session' | 'transaction'): string {
  return `SELECT set_config('synchronous_commit',
    CASE current_setting('synchronous_commit') WHEN 'off' THEN 'local' ELSE current_setting('synchronous_commit') END,
    ${scope === 'transaction'})`
}
