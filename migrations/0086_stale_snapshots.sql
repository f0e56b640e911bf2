-- Dropping a slice ignores snapshots. A transaction that began before its batches moved would find them neither in the
-- old slice nor in the new one, so the views reject such a snapshot instead of omitting messages.

-- pg_inherits is read in the query's snapshot, and pg_partition_root in the current catalog.
CREATE FUNCTION check_slices(parent regclass) RETURNS boolean LANGUAGE plpgsql STABLE PARALLEL SAFE AS $$
BEGIN
  IF EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhparent = parent AND pg_catalog.pg_partition_root(inhrelid) IS NULL) THEN
    RAISE serialization_failure USING
      MESSAGE = 'messages have been moved or deleted since this transaction began',
      HINT = 'Retry the transaction, and read the messages in its first statement.';
  END IF;
  RETURN true;
END $$;

-- PostgreSQL evaluates the condition once per query.
DO $$
DECLARE
  name text;
BEGIN
  FOREACH name IN ARRAY ARRAY['messages', 'finished_jobs'] LOOP
    EXECUTE format(
      'CREATE OR REPLACE VIEW %I AS SELECT * FROM (%s) AS checked WHERE check_slices(''record_batches'')',
      name, rtrim(pg_get_viewdef(name::regclass), ';')
    );
  END LOOP;
END $$;
