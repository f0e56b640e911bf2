const LEASE_END = `clock_timestamp() + interval '3 seconds'`
/** The size of a row, including an allowance for the JSON around it. */
const ROW_BYTES = `40 + octet_length(value) + coalesce(octet_length(key), 0) + octet_length(concat(headers, schedule_id))`
const BY_INDEX = 'SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off'

/** The SQL with which relays divide the outbox into rounds. */
export const ROUNDS_SCHEMA: string = `ALTER TABLE sluice.outbox_rounds
  -- The end of the lease.
  ADD COLUMN IF NOT EXISTS held_until timestamptz,
  -- The last round that each partition has confirmed.
  ADD COLUMN IF NOT EXISTS positions jsonb NOT NULL DEFAULT '{}',
  -- The database and table for which the source was created.
  ADD COLUMN IF NOT EXISTS origin text,
  -- Why the round is frozen: split or restart.
  ADD COLUMN IF NOT EXISTS recovery text,
  -- The token under which the frozen round may have been sent.
  ADD COLUMN IF NOT EXISTS sent_token uuid;

-- Closes the round with the token "closed", deletes its stored rows (null: all), and returns the next round, if any, as JSON.
CREATE OR REPLACE FUNCTION sluice.outbox_claim(
  for_topic text, by_relay uuid, closed uuid, opens boolean, stored_ids bigint[], confirmed jsonb, bytes_max integer
) RETURNS json LANGUAGE plpgsql ${BY_INDEX} AS $$
DECLARE
  round sluice.outbox_rounds;
  here text := (SELECT oid FROM pg_database WHERE datname = current_database()) || '/' || 'sluice.outbox'::regclass::oid;
  remaining bigint[];
  is_new boolean;
  content record;
BEGIN
  IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    RAISE active_sql_transaction USING MESSAGE =
      'The relay shares its connection with an open transaction, and could publish uncommitted rows. Give it a real pool.';
  END IF;
  PERFORM sluice.commit_durably();
  SELECT * INTO round FROM sluice.outbox_rounds WHERE topic = for_topic FOR UPDATE;
  IF NOT FOUND THEN
    INSERT INTO sluice.outbox_rounds (topic) VALUES (for_topic) ON CONFLICT DO NOTHING;
    SELECT * INTO round FROM sluice.outbox_rounds WHERE topic = for_topic FOR UPDATE;
  END IF;
  IF round.token = closed THEN
    DELETE FROM sluice.outbox
    WHERE ctid = ANY (ARRAY(SELECT place FROM sluice.outbox_rows(for_topic, coalesce(stored_ids, round.ids))));
    round.ids := '{}';
    round.positions := round.positions || confirmed;
  END IF;
  IF round.ids <> '{}' AND (NOT opens OR (round.relay <> by_relay AND round.held_until > clock_timestamp())) THEN
    RETURN NULL;
  END IF;
  -- Rows of an open round are missing only if they were rejected, or deleted by hand.
  remaining := ARRAY(SELECT (message).id FROM sluice.outbox_rows(for_topic, round.ids) ORDER BY 1);
  is_new := remaining = '{}';
  IF is_new THEN
    IF round.recovery = 'restart' THEN
      round.source := gen_random_uuid();
      round.positions := '{}';
      round.origin := here;
    END IF;
    round.recovery := NULL;
    round.sent_token := NULL;
    remaining := ARRAY(
      SELECT id FROM (
        SELECT id, sum(size_bytes) OVER (ORDER BY id) AS total_bytes, row_number() OVER (ORDER BY id) AS place
        FROM (
          SELECT id, ${ROW_BYTES} AS size_bytes
          FROM sluice.outbox WHERE topic = for_topic AND opens ORDER BY id LIMIT 1000
        ) AS oldest
      ) AS sized
      WHERE place = 1 OR total_bytes <= bytes_max ORDER BY id
    );
    -- The first row determines the source id, so that a restore to a time before the first round is also detected.
    IF round.number = 0 AND remaining <> '{}' THEN
      SELECT left(encode(sha256(textsend(topic) || int8send(id) || timestamptz_send(created_at)), 'hex'), 32)::uuid
      INTO round.source FROM sluice.outbox WHERE topic = for_topic AND id = remaining[1];
    END IF;
    round.number := round.number + (remaining <> '{}')::integer;
  END IF;
  -- Relays agree on which rows of a frozen round are stored only if they probe the same rows.
  IF is_new OR (round.recovery IS NOT NULL AND remaining <> round.ids) THEN
    round.token := gen_random_uuid();
  END IF;
  -- A retry does not renew the lease, so a relay that makes no progress loses the round.
  IF remaining = '{}' THEN
    round.held_until := clock_timestamp();
  ELSIF is_new OR round.relay <> by_relay THEN
    round.held_until := ${LEASE_END};
  END IF;
  SELECT json_agg(json_build_array(
      id::text, encode(value, 'base64'), encode(key, 'base64'), headers,
      CASE WHEN deliver_at IS NOT NULL THEN ceil(extract(epoch FROM greatest(deliver_at, created_at)) * 1000) END, schedule_id
    ) ORDER BY id) AS messages,
    sum(${ROW_BYTES}) AS size_bytes
  INTO content FROM (SELECT (message).* FROM sluice.outbox_rows(for_topic, remaining)) AS chosen;
  UPDATE sluice.outbox_rounds
  SET source = round.source, number = round.number, token = round.token, ids = remaining, relay = by_relay,
    held_until = round.held_until, positions = round.positions, origin = coalesce(round.origin, here),
    recovery = round.recovery, sent_token = round.sent_token
  WHERE topic = for_topic;
  RETURN CASE WHEN content.messages IS NOT NULL THEN json_build_object(
    'source', round.source, 'number', round.number, 'token', round.token, 'messages', content.messages,
    'sizeBytes', content.size_bytes, 'isNew', is_new, 'isCopy', coalesce(round.origin <> here, false),
    'positions', round.positions, 'recovery', round.recovery, 'sentToken', round.sent_token
  ) END;
END $$;

-- Stops relays from sending the open round whole. Returns false if it is no longer open.
CREATE OR REPLACE FUNCTION sluice.outbox_freeze(for_topic text, by_relay uuid, of_round uuid, why text, is_unsent boolean)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  UPDATE sluice.outbox_rounds
  SET recovery = why, sent_token = CASE WHEN NOT is_unsent OR relay <> by_relay THEN token END, token = gen_random_uuid(),
    relay = by_relay, held_until = ${LEASE_END}
  WHERE topic = for_topic AND token = of_round AND recovery IS NULL;
  RETURN FOUND;
END $$;

-- Ends a relay's lease.
CREATE OR REPLACE FUNCTION sluice.outbox_release(for_topic text, by_relay uuid) RETURNS boolean LANGUAGE sql AS $$
  UPDATE sluice.outbox_rounds SET held_until = now()
  WHERE topic = for_topic AND relay = by_relay AND held_until > now() RETURNING true
$$;
`
