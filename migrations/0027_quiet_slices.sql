-- By default, autovacuum rewrites every new batch and analyses arrays that no query filters on, which competes with
-- consumers for the disk. A slice is append-only and dropped as a whole, so inserts no longer trigger a vacuum of the
-- batch bytes. Deleted rows and old transaction ids still do. New slices are created with the same settings.
DO $$
BEGIN
  EXECUTE format(
    'ALTER TABLE %I SET (toast.autovacuum_vacuum_insert_threshold = -1),
      ALTER timestamp_deltas SET STATISTICS 0, ALTER key_starts SET STATISTICS 0, ALTER key_lengths SET STATISTICS 0,
      ALTER value_starts SET STATISTICS 0, ALTER value_lengths SET STATISTICS 0',
    'record_batches_' || (SELECT max(slice) FROM batch_slices)
  );
END $$;
