import { INBOX_SCHEMA } from './inbox-schema.js'
import { OUTBOX_SCHEMA } from './outbox-schema.js'

/**
 * The SQL that creates the schema `sluice` in an application's database, for the outbox and the inbox. It needs
 * PostgreSQL 13 or later, but no extension and no superuser. Running it again is safe, and updates the functions.
 */
export const DATABASE_SCHEMA: string = `-- The outbox and the inbox of Sluice. This script can be run again, also to upgrade.
CREATE SCHEMA IF NOT EXISTS sluice;

-- Makes this transaction's commit wait for the disk, because the cluster is about to rely on it.
CREATE OR REPLACE FUNCTION sluice.commit_durably() RETURNS text LANGUAGE sql AS $$
  SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'
$$;

${OUTBOX_SCHEMA}
${INBOX_SCHEMA}`
