import { TRY_SCHEMA } from './caught-statement.js'
import { INBOX_SCHEMA } from './inbox-schema.js'
import { EXPIRY_SCHEMA } from './outbox-expiry.js'
import { OPTIONS_SCHEMA } from './outbox-options.js'
import { OUTBOX_SCHEMA } from './outbox-schema.js'
import type { SqlSession } from './sql-session.js'
import { RETIRED_FUNCTIONS_SCHEMA } from './stored/retired-functions.js'

/** The script does nothing in a database that has this version. Raise it in a release whose changes existing databases need. */
const VERSION = 7
/** The key of the advisory lock that serialises the script: "sluice" in ASCII. */
const LOCK_KEY = 0x736c_7569_6365
const DEFINITIONS = `${OUTBOX_SCHEMA}\n${EXPIRY_SCHEMA}\n${OPTIONS_SCHEMA}\n${TRY_SCHEMA}\n${INBOX_SCHEMA}\n${RETIRED_FUNCTIONS_SCHEMA}`
const RELATIONS = Array.from(
  DEFINITIONS.matchAll(/CREATE (?:TABLE IF NOT EXISTS|OR REPLACE VIEW) (sluice\.\w+)/g),
  ([, name]) => name,
)

/**
 * The SQL that creates or upgrades the schema `sluice` in an application's database, for the outbox and the inbox. It needs
 * PostgreSQL 13 or later, but no extension and no superuser. It can run at any time, and in several sessions at once.
 */
export const DATABASE_SCHEMA: string = `-- The outbox and the inbox of Sluice. This script can be run again, also to upgrade.
DO $schema$
DECLARE
  deadline CONSTANT timestamptz := clock_timestamp() + interval '1 minute';
  original_timeout CONSTANT text := current_setting('lock_timeout');
  wait_ms integer := 500;
  missing_relations text[];
  earlier_functions oid[];
  next_statement text;
BEGIN
PERFORM pg_advisory_xact_lock(${LOCK_KEY});
-- Unlike an advisory lock, a table lock refreshes this session's catalog cache.
LOCK pg_catalog.pg_description IN ACCESS SHARE MODE;
missing_relations := ARRAY(
  SELECT wanted FROM unnest('{${RELATIONS.join(', ')}}'::text[]) AS wanted
  WHERE to_regclass(wanted) IS NULL
);
IF to_regprocedure('sluice.schema_version()') IS NOT NULL THEN
  IF sluice.schema_version() > ${VERSION} OR (sluice.schema_version() = ${VERSION} AND missing_relations = '{}') THEN
    RETURN;
  END IF;
END IF;

-- An upgrade takes all its locks or none, and does not wait long, because other transactions queue behind it.
LOOP
  BEGIN
    IF EXISTS (
      SELECT FROM pg_locks
      WHERE relation = to_regclass('sluice.inbox') AND granted AND pid <> pg_backend_pid()
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
      GROUP BY pid HAVING every(mode = 'AccessShareLock')
    ) THEN
      -- A session that only reads the inbox is probably pg_dump.
      RAISE lock_not_available;
    END IF;
    -- Handlers lock the inbox first, so waiting for them cannot deadlock. The other waits are shorter than deadlock_timeout.
    PERFORM set_config('lock_timeout', wait_ms::text, true);
    wait_ms := least(wait_ms * 2, 16000);
    FOR next_statement IN
      SELECT format(locking, 'sluice.' || wanted) FROM (VALUES
        ('inbox', 'LOCK %s'),
        ('outbox_rounds', 'LOCK %s'),
        -- This stops the script of version 0.4.0, but no publisher.
        ('settings', 'LOCK %s IN SHARE MODE'),
        -- This changes nothing. LOCK would also lock the view's table.
        ('outbox_backlog', 'ALTER VIEW %s ALTER topic DROP DEFAULT')
      ) AS step (wanted, locking)
      WHERE to_regclass('sluice.' || wanted) IS NOT NULL
    LOOP
      EXECUTE next_statement;
      SET LOCAL lock_timeout = 400;
    END LOOP;
    EXIT;
  EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    IF clock_timestamp() > deadline THEN
      RAISE lock_not_available USING MESSAGE =
        'Cannot upgrade the schema sluice, because pg_dump or another long transaction is using its tables. Run the script again later.';
    END IF;
    PERFORM pg_sleep(0.5);
  END;
END LOOP;
PERFORM set_config('lock_timeout', original_timeout, true);

IF to_regnamespace('sluice') IS NULL THEN
  CREATE SCHEMA sluice;
END IF;

earlier_functions := ARRAY(SELECT oid FROM pg_proc WHERE pronamespace = to_regnamespace('sluice'));

-- Makes this transaction's commit wait for the disk, because the cluster is about to rely on it. It is not replaced, because
-- the script of version 0.4.0 replaces it before it waits for any table.
IF to_regprocedure('sluice.commit_durably()') IS NULL THEN
  CREATE FUNCTION sluice.commit_durably() RETURNS text LANGUAGE sql AS $$
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'
  $$;
END IF;

${DEFINITIONS}
CREATE OR REPLACE FUNCTION sluice.schema_version() RETURNS integer LANGUAGE sql AS 'SELECT ${VERSION}';

-- The roles that can call the earlier functions need the new ones, also where new functions are not public by default.
FOR next_statement IN
  SELECT DISTINCT format(
    'GRANT EXECUTE ON FUNCTION %s TO %s', added.oid::regprocedure, CASE WHEN grantee = 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
  )
  FROM pg_proc AS added, pg_proc AS earlier, aclexplode(coalesce(earlier.proacl, acldefault('f', earlier.proowner)))
  WHERE earlier.oid = ANY (earlier_functions) AND added.pronamespace = earlier.pronamespace AND added.oid <> ALL (earlier_functions)
LOOP
  EXECUTE next_statement;
END LOOP;
END $schema$;
`

/** @throws SluiceError SCHEMA_MISSING if the schema `sluice` is missing, or too old to have a version */
export async function schemaVersion(session: SqlSession): Promise<number> {
  return Number(await session.select('sluice.schema_version()'))
}
