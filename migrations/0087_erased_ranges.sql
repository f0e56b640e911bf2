-- A dead letter that was redriven or discarded stays in its batch until the earlier ones are deleted, so the views must hide it.

-- A copy of the metadata's erased offsets. The broker fills it when it starts, because older versions do not maintain it.
CREATE TABLE erased_ranges (
  group_id     integer NOT NULL,
  -- The offsets divided by 1024, so that a join compares a message with at most 32 ranges.
  block        bigint NOT NULL,
  first_offset bigint NOT NULL,
  last_offset  bigint NOT NULL,
  -- An offset in the range is erased if the bit (offset % 32) is set.
  mask         bigint NOT NULL,
  PRIMARY KEY (group_id, block, first_offset)
);

-- Only NOT EXISTS is new.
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
    AND CASE
      WHEN state.dropped_aborts_end IS NULL THEN true
      WHEN batch.last_offset >= state.stable_offset THEN false
      -- One producer's ranges are disjoint, so one index entry decides. An anti-join could compare all of them.
      ELSE (
        SELECT aborted.last_offset >= batch.base_offset FROM aborted_ranges AS aborted
        WHERE aborted.group_id = batch.group_id AND aborted.producer_id = batch.producer_id
          AND aborted.first_offset <= batch.base_offset
        ORDER BY aborted.first_offset DESC LIMIT 1
      ) IS NOT TRUE
    END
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
  WHERE message_offset >= state.log_start AND NOT EXISTS (
    SELECT FROM erased_ranges AS erased
    WHERE erased.group_id = state.group_id AND erased.block = message_offset / 1024
      AND message_offset BETWEEN erased.first_offset AND erased.last_offset AND (erased.mask >> (message_offset % 32)::integer) & 1 = 1
  )
) AS message
WHERE check_slices('record_batches');

-- A group that consumes dead letters keeps its outcomes, but without the key and the value, as for any deleted message.
DO $$
BEGIN
  EXECUTE format(
    $view$
      CREATE OR REPLACE VIEW finished_jobs AS
      SELECT topic, group_name, consumer_id, partition, partition_number, message_offset, job_id, state, produced_at, started_at,
        finished_at, attempts, result, error, worker,
        CASE WHEN NOT is_erased THEN key END AS key, CASE WHEN NOT is_erased THEN value END AS value
      FROM (
        SELECT *, EXISTS (
          SELECT FROM partitions JOIN erased_ranges USING (group_id)
          WHERE partitions.topic = job.topic AND number = partition_number AND block = message_offset / 1024
            AND message_offset BETWEEN first_offset AND last_offset AND (mask >> (message_offset %% 32)::integer) & 1 = 1
        ) AS is_erased
        FROM (%s) AS job
      ) AS job
    $view$,
    rtrim(pg_get_viewdef('finished_jobs'::regclass), ';')
  );
END $$;
