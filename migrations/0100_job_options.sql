-- Shows a job's own options. The columns have a prefix, because a plain `priority` would take precedence over an existing
-- query's alias in GROUP BY, and would be ambiguous in its joins.

-- Returns the value of an ASCII header. `headers` begins with a record's header count, and may continue after the record.
CREATE FUNCTION record_header(headers bytea, name bytea) RETURNS text LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS $$
DECLARE
  place integer := 0;
  fields_left integer;
  number integer;
  is_wanted boolean := false;
BEGIN
  IF position(name IN headers) = 0 THEN RETURN NULL; END IF;
  WHILE fields_left IS DISTINCT FROM 0 LOOP
    number := 0;
    FOR shift IN 0..28 BY 7 LOOP
      number := number | ((get_byte(headers, place) & 127) << shift);
      place := place + 1;
      EXIT WHEN get_byte(headers, place - 1) < 128;
    END LOOP;
    -- Decodes the zigzag encoding. The length of a null value becomes 0.
    number := number >> 1;
    IF fields_left IS NULL THEN
      fields_left := 2 * number;
    ELSIF is_wanted THEN
      RETURN encode(substring(headers FROM place + 1 FOR number), 'escape');
    ELSE
      is_wanted := fields_left % 2 = 0 AND substring(headers FROM place + 1 FOR number) = name;
      place := place + number;
      fields_left := fields_left - 1;
    END IF;
  END LOOP;
  RETURN NULL;
END $$;

-- Gives stored retry options their names in the HTTP API.
CREATE FUNCTION retry_fields(options jsonb) RETURNS jsonb LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE AS $$
BEGIN
  RETURN nullif(jsonb_strip_nulls(jsonb_build_object(
    'max_deliveries', options -> 'deliveriesMax',
    'retry_delay_ms', options -> 'retryDelayMs',
    'retry_backoff', options -> 'retryBackoff',
    'retry_delay_max_ms', options -> 'retryDelayMsMax',
    'retry_jitter', options -> 'retryJitter'
  )), '{}');
END $$;

-- The headers are read like the value (see migration 0050), and only if a query uses the options.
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
  key_bytes,
  CASE WHEN headers_start IS NOT NULL THEN coalesce(record_header(headers, 'sluice.priority')::integer, 0) END AS job_priority,
  retry_fields(record_header(headers, 'sluice.retry')::jsonb) AS job_retry_options
FROM (
  SELECT state.topic, state.number, message_offset, produced_at, key_bytes, headers_start,
    -- Fewer bytes cannot hold an option.
    CASE WHEN headers_length > 16
      THEN coalesce(decompressed_headers, substring(batch.bytes FROM headers_start + 1 FOR headers_length)) END AS headers,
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
        unnest(batch.value_lengths) AS value_length,
        unnest(batch.key_starts[2:]) AS next_key_start,
        unnest(batch.value_starts[2:]) AS next_value_start
    )
    SELECT value_start, value_length, headers_start, headers_length,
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
        THEN substring((SELECT batch.bytes || '') FROM value_start + 1 FOR value_length) END AS decompressed_value,
      CASE WHEN headers_length > 16 AND batch.last_offset > batch.base_offset
          AND pg_column_size(batch.bytes) < octet_length(batch.bytes)
        THEN substring((SELECT batch.bytes || '') FROM headers_start + 1 FOR headers_length) END AS decompressed_headers
    FROM (
      -- The start of a null key or value is stored as 0.
      SELECT *, coalesce(nullif(next_key_start, 0), nullif(next_value_start, 0), octet_length(batch.bytes)) - headers_start
        AS headers_length
      FROM (
        SELECT *, CASE WHEN value_length >= 0 THEN value_start + value_length WHEN key_length >= 0 THEN key_start + key_length + 1 END
          AS headers_start
        FROM record
      ) AS record
    ) AS record
  ) AS record
  WHERE message_offset >= state.log_start AND NOT EXISTS (
    SELECT FROM erased_ranges AS erased
    WHERE erased.group_id = state.group_id AND erased.block = message_offset / 1024
      AND message_offset BETWEEN erased.first_offset AND erased.last_offset AND (erased.mask >> (message_offset % 32)::integer) & 1 = 1
  )
) AS message
WHERE check_slices('record_batches');

-- `details` cannot be parsed as a whole, because PostgreSQL rejects the character U+0000. No header has an object as its value.
CREATE OR REPLACE VIEW scheduled AS
SELECT
  log.topic,
  to_timestamp(message.due_at / 1000.0) AS deliver_at,
  CASE WHEN left(message.name, 1) IN ('d', 'r') THEN substring(message.name FROM 2) END AS schedule_id,
  coalesce(starts_with(message.name, 'r'), false) AS is_recurring,
  readable_text(message.key) AS key,
  readable_text(message.value) AS value,
  message.value AS value_bytes,
  coalesce((options ->> 'priority')::integer, 0) AS job_priority,
  retry_fields(options) AS job_retry_options
FROM schedule_indexes AS log
JOIN (
  SELECT index_id, due_at, sequence, name, key, value,
    substring(details FROM '[{,]"options":([{][^}]*[}])')::jsonb AS options
  FROM scheduled_messages
) AS message ON message.index_id = log.id
WHERE log.group_id IS NOT NULL
  AND message.due_at < 400000000000000
  AND (log.id, message.sequence) NOT IN (
    SELECT id, (pair ->> 1)::bigint FROM schedule_indexes, json_array_elements(round::json -> 'keys') AS releasing (pair)
  );
