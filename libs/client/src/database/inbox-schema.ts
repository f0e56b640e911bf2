import { BLOCK_OFFSETS, INBOX_PACKING_SCHEMA, PACKED_ROWS_MIN } from './inbox-packing-schema.js'

export const INBOX_SCHEMA: string = `-- The offsets that each consumer group has applied. Rows are merged, so a partition has few of them.
CREATE TABLE IF NOT EXISTS sluice.inbox (
  -- A hash of the cluster, the consumer and the partition. Its complement holds the late rows, which fill the gaps of a bitmap.
  stream bigint NOT NULL,
  offsets int8range NOT NULL,
  -- The timestamps of these messages, which reveal a reused offset where there is no log epoch.
  timestamps int8range NOT NULL,
  group_name text NOT NULL,
  partition_name text NOT NULL,
  EXCLUDE USING gist (int8range(stream, stream, '[]') WITH &&, offsets WITH &&)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000, autovacuum_vacuum_cost_delay = 0);

-- Changes when the database restarts, fails over or is restored.
CREATE OR REPLACE FUNCTION sluice.database_instance() RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN extract(epoch FROM pg_postmaster_start_time())::text || '/' || pg_relation_filepath('sluice.inbox');
END $$;

-- When the first of the messages was applied or, without a log epoch, the last. Existing rows get the current time, because
-- workers may have added some since this transaction began. A constant default does not rewrite the table.
EXECUTE format(
  'ALTER TABLE sluice.inbox ADD COLUMN IF NOT EXISTS applied_at timestamptz DEFAULT to_timestamp(%s)', extract(epoch FROM clock_timestamp())
);

ALTER TABLE sluice.inbox
  ALTER applied_at SET DEFAULT now(),
  -- Null if Sluice 0.4.0 stored, served or applied the messages.
  ADD COLUMN IF NOT EXISTS log_epoch bigint,
  -- The ids of the cluster and the consumer, and the topic_lineage of the worker's registration.
  ADD COLUMN IF NOT EXISTS consumer text,
  ADD COLUMN IF NOT EXISTS lineage text,
  -- A bit for each offset, which is set if its message was applied. Null if all were.
  ADD COLUMN IF NOT EXISTS bitmap varbit,
  -- Without it, a table that is in a publication rejects DELETE.
  REPLICA IDENTITY FULL;

-- Records that this transaction applies consecutive messages. It waits for other transactions that are applying any of them.
-- Returns a letter for each message: (n)ew, (a)pplied, (o)ther if another message has its offset, or (m)ismatch if that is likely.
CREATE OR REPLACE FUNCTION sluice.inbox_claim_range(
  of_stream bigint, from_offset bigint, of_epoch bigint, dates bigint[], by_group text, in_partition text, by_consumer text, of_lineage text
) RETURNS text LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
  total CONSTANT integer := cardinality(dates);
  span int8range := int8range(dates[1], dates[1], '[]');
  known record;
  digits text;
  late_letters text;
BEGIN
  IF total > 1 THEN
    SELECT int8range(min(dated), max(dated), '[]') INTO span FROM unnest(dates) AS dated;
  END IF;
  LOOP
    INSERT INTO sluice.inbox (stream, offsets, timestamps, group_name, partition_name, log_epoch, consumer, lineage)
    VALUES (of_stream, int8range(from_offset, from_offset + total), span, by_group, in_partition, of_epoch, by_consumer, of_lineage)
    ON CONFLICT DO NOTHING;
    IF FOUND THEN
      RETURN repeat('n', total);
    END IF;
    SELECT * INTO known FROM sluice.inbox
    WHERE int8range(stream, stream, '[]') && int8range(of_stream, of_stream, '[]') AND offsets @> int8range(from_offset, from_offset + total);
    IF FOUND THEN
      digits := substring(known.bitmap FROM (CASE WHEN known.bitmap IS NOT NULL THEN from_offset - lower(known.offsets) + 1 END)::integer FOR total)::text;
      IF late_letters IS NULL AND strpos(digits, '0') > 0 AND known.group_name = by_group AND (known.log_epoch <> of_epoch) IS NOT TRUE THEN
        late_letters := sluice.inbox_claim_range(~of_stream, from_offset, of_epoch, dates, by_group, in_partition, by_consumer, of_lineage);
        -- A merge may have folded an earlier claim into the bitmap meanwhile. Above READ COMMITTED, the INSERT then fails.
        CONTINUE;
      END IF;
      RETURN (
        SELECT string_agg(CASE
          -- A copy of a data directory can give a consumer id to another group.
          WHEN known.log_epoch <> of_epoch OR known.group_name <> by_group THEN 'o'
          WHEN substr(digits, place::integer, 1) = '0' THEN substr(late_letters, place::integer, 1)
          WHEN known.log_epoch = of_epoch THEN 'a'
          -- A message cannot have been applied before its log epoch began. Bit 52 is not part of that time.
          WHEN NOT known.timestamps @> dated OR known.applied_at < to_timestamp(mod(of_epoch, 1::bigint << 52) / 1024 / 1000.0) THEN 'm'
          ELSE 'a'
        END, '' ORDER BY place) FROM unnest(dates) WITH ORDINALITY AS message (dated, place)
      );
    ELSIF total > 1 THEN
      RETURN sluice.inbox_claim_range(of_stream, from_offset, of_epoch, dates[1 : total / 2], by_group, in_partition, by_consumer, of_lineage)
        || sluice.inbox_claim_range(of_stream, from_offset + total / 2, of_epoch, dates[total / 2 + 1 : total], by_group, in_partition, by_consumer, of_lineage);
    END IF;
  END LOOP;
END $$;

${INBOX_PACKING_SCHEMA}
-- Merges the adjacent rows of each log epoch of a stream, from an offset's block onwards, and packs the others.
-- Returns the number of rows that it has created from adjacent ones.
CREATE OR REPLACE FUNCTION sluice.inbox_merge_ranges(of_stream bigint, from_offset bigint)
RETURNS bigint LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
  merged_count bigint;
  crowded bigint;
  deadline timestamptz;
BEGIN
  -- One worker merges at a time. The lock ends with the transaction, so it works through PgBouncer.
  PERFORM pg_advisory_xact_lock(of_stream);
  PERFORM sluice.inbox_fold(of_stream);
  from_offset := from_offset - from_offset % ${BLOCK_OFFSETS};
  WITH stored AS (
    SELECT ctid AS place, * FROM sluice.inbox
    WHERE int8range(stream, stream, '[]') && int8range(of_stream, of_stream, '[]') AND offsets && int8range(from_offset - 1, NULL)
  ), epochs AS MATERIALIZED (
    SELECT log_epoch, int8range(min(lower(offsets)), max(upper(offsets))) AS extent, min(applied_at) AS since
    FROM stored WHERE log_epoch IS NOT NULL GROUP BY log_epoch
  ), labelled AS (
    -- During a rolling upgrade, rows with and without an epoch alternate.
    SELECT *, coalesce(log_epoch, (SELECT max(log_epoch) FROM epochs WHERE extent @> offsets AND since <= applied_at)) AS epoch
    FROM stored WHERE bitmap IS NULL
  ), runs AS (
    -- Adjacent ranges have the same number of missing offsets before them.
    SELECT *, upper(offsets) - sum(upper(offsets) - lower(offsets)) OVER (PARTITION BY epoch, group_name ORDER BY offsets) AS run FROM labelled
  ), merged AS (
    SELECT array_agg(place) AS places, int8range(min(lower(offsets)), max(upper(offsets))) AS offsets,
      int8range(min(lower(timestamps)), max(upper(timestamps))) AS timestamps, group_name, min(partition_name) AS partition_name, epoch,
      CASE WHEN epoch IS NULL THEN max(applied_at) ELSE min(applied_at) END AS applied_at,
      min(consumer) AS consumer,
      (array_agg(lineage ORDER BY applied_at DESC) FILTER (WHERE lineage IS NOT NULL))[1] AS lineage
    FROM runs GROUP BY epoch, group_name, run HAVING count(*) > 1
  ), removed AS (
    DELETE FROM sluice.inbox WHERE ctid = ANY (ARRAY(SELECT unnest(places) FROM merged)) RETURNING 1
  )
  INSERT INTO sluice.inbox (stream, offsets, timestamps, group_name, partition_name, log_epoch, applied_at, consumer, lineage)
  SELECT of_stream, offsets, timestamps, group_name, partition_name, epoch, applied_at, consumer, lineage
  FROM merged WHERE (SELECT count(*) FROM removed) > 0;
  GET DIAGNOSTICS merged_count = ROW_COUNT;
  FOR crowded IN
    SELECT lower(offsets) / ${BLOCK_OFFSETS} FROM sluice.inbox
    WHERE int8range(stream, stream, '[]') && int8range(of_stream, of_stream, '[]') AND offsets && int8range(from_offset, NULL)
    GROUP BY 1 HAVING count(*) >= ${PACKED_ROWS_MIN} ORDER BY count(*) DESC
  LOOP
    -- Claims of these offsets wait for this transaction, so later merges continue with a large table.
    deadline := coalesce(deadline, clock_timestamp() + interval '500 ms');
    PERFORM sluice.inbox_pack(of_stream, crowded);
    EXIT WHEN clock_timestamp() > deadline;
  END LOOP;
  RETURN merged_count;
END $$;

CREATE OR REPLACE FUNCTION sluice.inbox_stream(of_consumer text, in_partition text) RETURNS bigint LANGUAGE sql STABLE AS $$
  SELECT ('x' || encode(sha256(convert_to(of_consumer || '/' || in_partition, 'UTF8')), 'hex'))::bit(62)::bigint
$$;

-- Gives a group's rows to the consumer that has replaced its earlier one after a restore of the cluster.
CREATE OR REPLACE FUNCTION sluice.inbox_transfer(of_group text, from_consumer text, to_consumer text) RETURNS void LANGUAGE sql AS $$
  UPDATE sluice.inbox SET consumer = to_consumer,
    stream = stream # sluice.inbox_stream(from_consumer, partition_name) # sluice.inbox_stream(to_consumer, partition_name)
  WHERE group_name = of_group AND (consumer = from_consumer OR sluice.inbox_stream(from_consumer, partition_name) IN (stream, ~stream))
$$;
`
