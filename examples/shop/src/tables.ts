import { DATABASE_SCHEMA } from '@sluice/client'
import type pg from 'pg'

/** Creates the shop's tables, and Sluice's outbox and inbox. A larger application would put this into its migrations. */
export async function createTables(pool: pg.Pool): Promise<void> {
  await pool.query(`
    SELECT pg_advisory_xact_lock(hashtext('shop tables'));
    ${DATABASE_SCHEMA}
    CREATE TABLE IF NOT EXISTS orders (
      id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
      customer text NOT NULL,
      cents integer NOT NULL,
      is_paid boolean NOT NULL DEFAULT false,
      created_at timestamptz NOT NULL DEFAULT now()
    );
    CREATE TABLE IF NOT EXISTS accounts (customer text PRIMARY KEY, billed_cents bigint NOT NULL);
    CREATE TABLE IF NOT EXISTS reports (until timestamptz NOT NULL, order_count integer NOT NULL, cents bigint NOT NULL);
  `)
}
