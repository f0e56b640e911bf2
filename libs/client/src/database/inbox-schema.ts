/** The inbox's part of `DATABASE_SCHEMA`. */
export const INBOX_SCHEMA: string = `-- The offsets that each consumer group has applied. Adjacent rows are merged, so a partition usually has one row.
CREATE TABLE IF NOT EXISTS sluice.inbox (
  -- A hash of the cluster, the consumer and the partition.
  stream bigint NOT NULL,
  offsets int8range NOT NULL,
  -- The timestamps of these messages, which show whether an offset still stands for the same message.
  timestamps int8range NOT NULL,
  group_name text NOT NULL,
  partition_name text NOT NULL,
  EXCLUDE USING gist (int8range(stream, stream, '[]') WITH &&, offsets WITH &&)
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000, autovacuum_vacuum_cost_delay = 0);

-- Records that this transaction applies a message. It waits for another transaction that is applying the same one.
CREATE OR REPLACE FUNCTION sluice.inbox_claim(of_stream bigint, at_offset bigint, dated bigint, by_group text, in_partition text)
RETURNS text LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
  known int8range;
BEGIN
  LOOP
    INSERT INTO sluice.inbox
    VALUES (of_stream, int8range(at_offset, at_offset, '[]'), int8range(dated, dated, '[]'), by_group, in_partition)
    ON CONFLICT DO NOTHING;
    IF FOUND THEN
      RETURN 'new';
    END IF;
    SELECT timestamps INTO known FROM sluice.inbox
    WHERE int8range(stream, stream, '[]') && int8range(of_stream, of_stream, '[]') AND offsets @> at_offset;
    IF FOUND THEN
      RETURN CASE WHEN known @> dated THEN 'applied' ELSE 'mismatch' END;
    END IF;
  END LOOP;
END $$;

-- Merges the adjacent rows of a stream from an offset onwards. Returns the number of rows that it has created.
CREATE OR REPLACE FUNCTION sluice.inbox_merge(of_stream bigint, from_offset bigint)
RETURNS bigint LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
  merged_count bigint;
BEGIN
  -- One worker merges at a time. The lock ends with the transaction, so it works through PgBouncer.
  PERFORM pg_advisory_xact_lock(of_stream);
  WITH candidate AS (
    SELECT ctid AS place, lag(upper(offsets)) OVER w = lower(offsets) OR lead(lower(offsets)) OVER w = upper(offsets) AS has_neighbour
    FROM sluice.inbox
    WHERE int8range(stream, stream, '[]') && int8range(of_stream, of_stream, '[]') AND offsets && int8range(from_offset - 1, NULL)
    WINDOW w AS (ORDER BY offsets)
  ), removed AS (
    DELETE FROM sluice.inbox WHERE ctid = ANY (ARRAY(SELECT place FROM candidate WHERE has_neighbour)) RETURNING *
  ), runs AS (
    -- Adjacent ranges have the same number of missing offsets before them.
    SELECT *, upper(offsets) - sum(upper(offsets) - lower(offsets)) OVER (ORDER BY offsets) AS run FROM removed
  )
  INSERT INTO sluice.inbox
  SELECT of_stream, int8range(min(lower(offsets)), max(upper(offsets))), int8range(min(lower(timestamps)), max(upper(timestamps))),
    min(group_name), min(partition_name)
  FROM runs GROUP BY run;
  GET DIAGNOSTICS merged_count = ROW_COUNT;
  RETURN merged_count;
END $$;
`
