import { PUBLISH_SCHEMA } from './outbox-publish-schema.js'
import { ROUNDS_SCHEMA } from './outbox-rounds-schema.js'

export const OUTBOX_SCHEMA: string = `CREATE TABLE IF NOT EXISTS sluice.settings (
  is_only_row boolean PRIMARY KEY DEFAULT true CHECK (is_only_row),
  -- Keep it equal to the cluster's SLUICE_MESSAGE_BYTES_MAX.
  message_bytes_max integer NOT NULL DEFAULT 1048576
);
INSERT INTO sluice.settings DEFAULT VALUES ON CONFLICT DO NOTHING;

-- The committed messages that a relay has not published yet.
CREATE TABLE IF NOT EXISTS sluice.outbox (
  id bigint GENERATED ALWAYS AS IDENTITY,
  -- A function's argument can have this collation or the default one, and only an index with this one serves both.
  -- In a named outbox, the name and a slash precede the topic.
  topic text COLLATE "C" NOT NULL,
  key bytea,
  value bytea NOT NULL,
  headers jsonb,
  deliver_at timestamptz,
  schedule_id text,
  created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  PRIMARY KEY (topic, id)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000, autovacuum_vacuum_cost_delay = 0);

-- The rows that are being published. They are chosen before anything is sent, so every relay sends the same request.
CREATE TABLE IF NOT EXISTS sluice.outbox_rounds (
  topic text COLLATE "C" PRIMARY KEY,
  source uuid NOT NULL DEFAULT gen_random_uuid(),
  number bigint NOT NULL DEFAULT 0,
  token uuid,
  ids bigint[] NOT NULL DEFAULT '{}',
  -- The lease only saves other relays from sending the round too.
  relay uuid,
  -- Unused, but the script of version 0.10.0 needs it after a rollback.
  leased_until timestamptz
) WITH (fillfactor = 20);

-- The messages that the cluster has rejected permanently.
CREATE TABLE IF NOT EXISTS sluice.outbox_failed (
  LIKE sluice.outbox,
  reason text NOT NULL,
  failed_at timestamptz NOT NULL DEFAULT clock_timestamp(),
  PRIMARY KEY (topic, id)
);

${PUBLISH_SCHEMA}
-- The oldest unpublished message of each topic. It costs one index lookup per topic, however many messages wait.
CREATE OR REPLACE VIEW sluice.outbox_backlog AS
WITH RECURSIVE oldest AS (
  (SELECT topic, created_at FROM sluice.outbox ORDER BY topic, id LIMIT 1)
  UNION ALL
  SELECT following.* FROM oldest, LATERAL (
    SELECT topic, created_at FROM sluice.outbox WHERE topic > oldest.topic ORDER BY topic, id LIMIT 1
  ) AS following
)
SELECT topic, extract(epoch FROM clock_timestamp() - created_at)::float8 AS oldest_age_seconds FROM oldest;

-- Returns rows of the outbox by id. Unlike id = ANY (ids), it costs one index lookup per id, whatever the statistics say.
CREATE OR REPLACE FUNCTION sluice.outbox_rows(for_topic text, ids bigint[])
RETURNS TABLE (place tid, message sluice.outbox) LANGUAGE sql STABLE AS $$
  SELECT found.* FROM unnest(ids) AS wanted (id), LATERAL (
    SELECT ctid, outbox FROM sluice.outbox WHERE topic = for_topic AND id = wanted.id LIMIT 1
  ) AS found
$$;

-- Moves a row of the open round to sluice.outbox_failed. Returns false if that round is no longer open.
CREATE OR REPLACE FUNCTION sluice.outbox_reject(for_topic text, of_round uuid, row_id bigint, why text)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  PERFORM FROM sluice.outbox_rounds WHERE topic = for_topic AND token = of_round FOR UPDATE;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  WITH rejected AS (DELETE FROM sluice.outbox WHERE topic = for_topic AND id = row_id RETURNING *)
  INSERT INTO sluice.outbox_failed SELECT *, why FROM rejected;
  RETURN FOUND;
END $$;

${ROUNDS_SCHEMA}`
