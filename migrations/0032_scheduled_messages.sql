-- Delayed messages and schedules wait in a schedule log. Each replica derives an index by due time from that log, and can
-- rebuild the index at any time.

CREATE TABLE schedule_indexes (
  id            integer PRIMARY KEY,
  -- The Raft group of the schedule log. Null if the index is obsolete, and its messages are being deleted.
  group_id      integer UNIQUE,
  topic         text NOT NULL,
  -- The index reflects the log's entries before this offset.
  indexed_to    bigint NOT NULL DEFAULT 0,
  -- The leader epoch of the last indexed batch, which shows whether the log still has the same history.
  leader_epoch  bigint NOT NULL DEFAULT 0,
  message_count bigint NOT NULL DEFAULT 0,
  -- The newest release round, as JSON. Its messages stay in the index until the next round begins.
  round         text
) WITH (fillfactor = 50);

CREATE TABLE scheduled_messages (
  due_at   bigint NOT NULL,
  sequence bigint NOT NULL,
  index_id integer NOT NULL,
  -- "d" and the id of a delayed message, or "r" and the id of a recurring schedule.
  name     text COLLATE "C",
  key      bytea,
  value    bytea NOT NULL,
  -- The headers, partition and cron expression, as JSON. Not jsonb, which rejects the character U+0000.
  details  text NOT NULL,
  PRIMARY KEY (index_id, due_at, sequence)
) WITH (autovacuum_vacuum_scale_factor = 0.05);
CREATE UNIQUE INDEX scheduled_messages_name ON scheduled_messages (index_id, name) WHERE name IS NOT NULL;

-- One row per message that has not been released yet.
CREATE VIEW scheduled AS
SELECT
  log.topic,
  to_timestamp(message.due_at / 1000.0) AS deliver_at,
  substring(message.name FROM 2) AS schedule_id,
  coalesce(starts_with(message.name, 'r'), false) AS is_recurring,
  readable_text(message.key) AS key,
  readable_text(message.value) AS value,
  message.value AS value_bytes
FROM schedule_indexes AS log
JOIN scheduled_messages AS message ON message.index_id = log.id
WHERE log.group_id IS NOT NULL
  AND (log.id, message.sequence) NOT IN (
    SELECT id, (pair ->> 1)::bigint FROM schedule_indexes, json_array_elements(round::json -> 'keys') AS releasing (pair)
  );
