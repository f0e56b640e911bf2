/** A bitmap stays within one block of this many offsets, which bounds the cost of rewriting it. */
export const BLOCK_OFFSETS: number = 2 ** 18
/** A block is packed once it has this many rows. */
export const PACKED_ROWS_MIN = 8

/**
 * Packs rows that have gaps between them into one row with a bitmap, without forgetting which offsets were applied.
 *
 * A packed row occupies its whole range, and a handler that updated it would block the others. A message in one of its gaps is
 * therefore claimed as a late row, in the stream `~stream`, and the next merge folds that into the bitmap.
 */
export const INBOX_PACKING_SCHEMA: string = `-- Returns a digit for each offset of a row, 1 if it is applied, after a 0 for each offset since from_offset.
CREATE OR REPLACE FUNCTION sluice.inbox_digits(from_offset bigint, offsets int8range, bitmap varbit) RETURNS text LANGUAGE sql STABLE AS $$
  SELECT repeat('0', coalesce(lower(offsets) - from_offset, 0)::integer)
    || rpad(coalesce(bitmap::text, ''), (upper(offsets) - lower(offsets))::integer, '1')
$$;

-- Replaces consecutive rows with one. If a transaction has claimed an offset between them, it packs each half instead.
CREATE OR REPLACE FUNCTION sluice.inbox_pack_rows(places tid[], of_epoch bigint, deadline timestamptz)
RETURNS void LANGUAGE plpgsql SET lock_timeout = 5 AS $$
DECLARE
  total CONSTANT integer := cardinality(places);
BEGIN
  WITH removed AS (
    DELETE FROM sluice.inbox WHERE ctid = ANY (places) RETURNING *
  ), spelled AS (
    SELECT *, sluice.inbox_digits(lag(upper(offsets)) OVER (ORDER BY offsets), offsets, bitmap) AS digits FROM removed
  )
  INSERT INTO sluice.inbox (stream, offsets, timestamps, group_name, partition_name, log_epoch, applied_at, consumer, lineage, bitmap)
  SELECT stream, int8range(min(lower(offsets)), max(upper(offsets))), int8range(min(lower(timestamps)), max(upper(timestamps))),
    group_name, min(partition_name), of_epoch, CASE WHEN of_epoch IS NULL THEN max(applied_at) ELSE min(applied_at) END, min(consumer),
    (array_agg(lineage ORDER BY applied_at DESC) FILTER (WHERE lineage IS NOT NULL))[1],
    CASE WHEN bool_or(strpos(digits, '0') > 0) THEN string_agg(digits, '' ORDER BY offsets)::varbit END
  FROM spelled GROUP BY stream, group_name;
EXCEPTION WHEN lock_not_available OR exclusion_violation THEN
  IF total >= ${2 * PACKED_ROWS_MIN} AND clock_timestamp() < deadline THEN
    PERFORM sluice.inbox_pack_rows(places[1 : total / 2], of_epoch, deadline);
    PERFORM sluice.inbox_pack_rows(places[total / 2 + 1 : total], of_epoch, deadline);
  END IF;
END $$;

-- Packs the rows of each log epoch in one block of a stream.
CREATE OR REPLACE FUNCTION sluice.inbox_pack(of_stream bigint, of_block bigint)
RETURNS void LANGUAGE plpgsql SET enable_seqscan = off SET jit = off AS $$
DECLARE
  series record;
BEGIN
  PERFORM pg_advisory_xact_lock(of_stream);
  FOR series IN
    WITH stored AS (
      SELECT ctid AS place, offsets, log_epoch, applied_at, group_name, bitmap IS NOT NULL AS is_packed FROM sluice.inbox
      WHERE int8range(stream, stream, '[]') && int8range(of_stream, of_stream, '[]')
        AND offsets <@ int8range(of_block * ${BLOCK_OFFSETS}, (of_block + 1) * ${BLOCK_OFFSETS}) AND NOT isempty(offsets)
    ), epochs AS MATERIALIZED (
      SELECT log_epoch, int8range(min(lower(offsets)), max(upper(offsets))) AS extent, min(applied_at) AS since
      FROM stored WHERE log_epoch IS NOT NULL GROUP BY log_epoch
    ), labelled AS (
      SELECT *, coalesce(log_epoch, (SELECT max(log_epoch) FROM epochs WHERE extent @> offsets AND since <= applied_at AND NOT is_packed)) AS epoch
      FROM stored
    ), runs AS (
      SELECT *, row_number() OVER (ORDER BY offsets) - row_number() OVER (PARTITION BY epoch, group_name ORDER BY offsets) AS run FROM labelled
    )
    SELECT array_agg(place ORDER BY offsets) AS places, epoch FROM runs GROUP BY epoch, group_name, run HAVING count(*) > 1
  LOOP
    PERFORM sluice.inbox_pack_rows(series.places, series.epoch, clock_timestamp() + interval '200 ms');
  END LOOP;
END $$;

-- Moves the late rows of a stream into the bitmaps that cover them. The caller holds the stream's lock.
CREATE OR REPLACE FUNCTION sluice.inbox_fold(of_stream bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  fold record;
  packed sluice.inbox;
  digits text;
  span int8range;
  total integer;
BEGIN
  FOR fold IN
    SELECT covering.place, array_agg(late.ctid) AS late_places FROM sluice.inbox AS late, LATERAL (
      SELECT ctid AS place FROM sluice.inbox
      WHERE int8range(stream, stream, '[]') && int8range(of_stream, of_stream, '[]') AND offsets @> late.offsets
        -- Without a log epoch, wider timestamps could hide a reused offset.
        AND (log_epoch = late.log_epoch OR late.log_epoch IS NULL AND timestamps @> late.timestamps)
      LIMIT 1
    ) AS covering
    WHERE int8range(late.stream, late.stream, '[]') && int8range(~of_stream, ~of_stream, '[]') GROUP BY covering.place
  LOOP
    DELETE FROM sluice.inbox WHERE ctid = fold.place RETURNING * INTO packed;
    CONTINUE WHEN NOT FOUND;
    WITH removed AS (
      DELETE FROM sluice.inbox WHERE ctid = ANY (fold.late_places) RETURNING offsets, timestamps
    ), spaced AS (
      SELECT *, lag(upper(offsets), 1, lower(packed.offsets)) OVER (ORDER BY offsets) AS previous FROM removed
    )
    SELECT string_agg(sluice.inbox_digits(previous, offsets, NULL), '' ORDER BY offsets), int8range(min(lower(timestamps)), max(upper(timestamps)))
    INTO digits, span FROM spaced WHERE packed.bitmap IS NOT NULL;
    IF digits IS NOT NULL THEN
      total := length(packed.bitmap);
      packed.bitmap := nullif(packed.bitmap | rpad(digits, total, '0')::varbit, repeat('1', total)::varbit);
      packed.timestamps := range_merge(packed.timestamps, span);
    END IF;
    INSERT INTO sluice.inbox SELECT packed.*;
  END LOOP;
END $$;
`
