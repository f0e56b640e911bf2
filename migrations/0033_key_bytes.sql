-- Adds key_bytes to the view, because the text in its key column is ambiguous for a binary key.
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
    THEN substring(batch.bytes FROM record.value_start + 1 FOR record.value_length) END AS value_bytes,
  CASE WHEN record.key_length >= 0
    THEN substring(batch.bytes FROM record.key_start + 1 FOR record.key_length) END AS key_bytes
FROM partition_state AS state
JOIN record_batches AS batch ON batch.group_id = state.group_id AND batch.last_offset >= state.log_start
CROSS JOIN LATERAL unnest(
  batch.timestamp_deltas, batch.key_starts, batch.key_lengths, batch.value_starts, batch.value_lengths
) WITH ORDINALITY AS record (timestamp_delta, key_start, key_length, value_start, value_length, position)
WHERE batch.base_offset + coalesce(batch.offset_deltas[record.position], record.position - 1) >= state.log_start;
