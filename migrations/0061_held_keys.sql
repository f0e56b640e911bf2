-- The dedup keys of delayed messages, and those that are unique until their job has finished.

CREATE TABLE held_keys (
  group_id       integer NOT NULL REFERENCES partition_state ON DELETE CASCADE,
  hash           uuid NOT NULL,
  message_offset bigint NOT NULL,
  -- The due time of a delayed message, and otherwise the message's default timestamp.
  message_at     bigint NOT NULL,
  appended_at    bigint NOT NULL,
  -- The consumer group that must finish the job. Null for a delayed message.
  group_name     text,
  -- Null until that group exists.
  consumer_id    bigint,
  -- The CRC-32C of the message's own key.
  key_hash       bigint,
  -- True for a cancelled delayed message, and otherwise null.
  is_cancelled   boolean,
  -- Set if the row is not a key, but the ticket of one publish: the hash of its dedup key.
  ticket_of      uuid,
  PRIMARY KEY (group_id, hash)
) WITH (autovacuum_vacuum_scale_factor = 0.05);

-- A delayed message with a dedup key is named "k" and the key's hash, which is not a schedule id.
CREATE OR REPLACE VIEW scheduled AS
SELECT
  log.topic,
  to_timestamp(message.due_at / 1000.0) AS deliver_at,
  CASE WHEN NOT starts_with(message.name, 'k') THEN substring(message.name FROM 2) END AS schedule_id,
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
