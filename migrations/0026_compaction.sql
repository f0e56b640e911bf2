-- A compacted topic keeps only the newest message of each key. The surviving messages of several batches replace them
-- as one batch, in which some offsets have no message.

-- Null means that the topic is not compacted.
ALTER TABLE topics ADD COLUMN retention_by_key boolean;

-- Each message's offset relative to base_offset, or null if every offset has a message.
ALTER TABLE record_batches ADD COLUMN offset_deltas integer[];

-- True once batches have been compacted, after which end_bytes overstates the partition's size.
ALTER TABLE partition_state ADD COLUMN compacted boolean NOT NULL DEFAULT false;

-- Bytes of the slice's batches that compaction has replaced.
ALTER TABLE batch_slices ADD COLUMN compacted_bytes bigint NOT NULL DEFAULT 0;

-- Updates the view to use offset_deltas.
CREATE OR REPLACE VIEW messages AS
SELECT
  state.topic,
  state.topic || '.' || state.number AS partition,
  state.number AS partition_number,
  batch.base_offset + coalesce(batch.offset_deltas[record.position], record.position - 1) AS message_offset,
  -- Producers can send any timestamp, so values are clamped to the years 1 to 275760.
  to_timestamp(
    greatest(-62135596800000, least(8640000000000000, batch.base_timestamp + record.timestamp_delta)) / 1000.0
  ) AS produced_at,
  CASE WHEN record.key_length >= 0
    THEN readable_text(substring(batch.bytes FROM record.key_start + 1 FOR record.key_length)) END AS key,
  CASE WHEN record.value_length >= 0
    THEN readable_text(substring(batch.bytes FROM record.value_start + 1 FOR record.value_length)) END AS value,
  CASE WHEN record.value_length >= 0
    THEN substring(batch.bytes FROM record.value_start + 1 FOR record.value_length) END AS value_bytes
FROM partition_state AS state
JOIN record_batches AS batch ON batch.group_id = state.group_id AND batch.last_offset >= state.log_start
CROSS JOIN LATERAL unnest(
  batch.timestamp_deltas, batch.key_starts, batch.key_lengths, batch.value_starts, batch.value_lengths
) WITH ORDINALITY AS record (timestamp_delta, key_start, key_length, value_start, value_length, position)
WHERE batch.base_offset + coalesce(batch.offset_deltas[record.position], record.position - 1) >= state.log_start;
