-- A copy of the keys of a batch with large values, so that a search by key need not decompress those. Null otherwise.
ALTER TABLE record_batches ADD COLUMN keys bytea[];

-- Prepares the view for compressed batches, in which every substring would decompress the batch again.
--
-- `(SELECT batch.bytes || '')` is evaluated at most once per batch, when the first row needs it. That requires the
-- lateral subquery to be planned separately, which its WITH clause ensures. Unlike OFFSET 0, WITH still lets filters
-- into the subquery, so a search by offset, time or key extracts only the values that match.
--
-- An uncompressed value, or the only value of a batch, is read in the outer select list, which PostgreSQL can postpone
-- until after a sort and a limit.
CREATE OR REPLACE VIEW messages AS
SELECT
  topic,
  topic || '.' || number AS partition,
  number AS partition_number,
  message_offset,
  produced_at,
  readable_text(key_bytes) AS key,
  readable_text(value_bytes) AS value,
  value_bytes,
  key_bytes
FROM (
  SELECT state.topic, state.number, message_offset, produced_at, key_bytes,
    CASE WHEN value_length >= 0
      THEN coalesce(decompressed_value, substring(batch.bytes FROM value_start + 1 FOR value_length)) END AS value_bytes
  FROM partition_state AS state
  JOIN record_batches AS batch ON batch.group_id = state.group_id AND batch.last_offset >= state.log_start
  CROSS JOIN LATERAL (
    WITH record AS (
      SELECT
        -- Counts from 0. generate_series would be estimated at 1000 rows, which makes small queries trigger JIT.
        unnest(coalesce(
          batch.offset_deltas, array_positions(array_fill(true, ARRAY[cardinality(batch.key_lengths)], '{0}'), true)
        )) AS offset_delta,
        unnest(batch.timestamp_deltas) AS timestamp_delta,
        unnest(batch.keys) AS copied_key,
        unnest(batch.key_starts) AS key_start,
        unnest(batch.key_lengths) AS key_length,
        unnest(batch.value_starts) AS value_start,
        unnest(batch.value_lengths) AS value_length
    )
    SELECT value_start, value_length,
      batch.base_offset + offset_delta AS message_offset,
      -- Producers can send any timestamp, so values are clamped to the years 1 to 275760.
      to_timestamp(
        greatest(-62135596800000, least(8640000000000000, batch.base_timestamp + timestamp_delta)) / 1000::float8
      ) AS produced_at,
      CASE WHEN key_length >= 0 THEN coalesce(copied_key, substring(
        -- Fetching one key at a time pays only between large, uncompressed values.
        CASE WHEN value_length > 4096 AND pg_column_size(batch.bytes) >= octet_length(batch.bytes)
          THEN batch.bytes ELSE (SELECT batch.bytes || '') END
        FROM key_start + 1 FOR key_length
      )) END AS key_bytes,
      CASE WHEN value_length >= 0 AND batch.last_offset > batch.base_offset
          AND pg_column_size(batch.bytes) < octet_length(batch.bytes)
        THEN substring((SELECT batch.bytes || '') FROM value_start + 1 FOR value_length) END AS decompressed_value
    FROM record
  ) AS record
  WHERE message_offset >= state.log_start
) AS message;
