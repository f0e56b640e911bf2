-- The progress of background compression, which must survive a restart. Whether a slice is compressed is not stored
-- here: its table's storage mode says so, also after a restore or a salvage.

ALTER TABLE batch_slices
  -- When the broker first found the newest slice large enough to compress, and when it first found the slice closed.
  -- Milliseconds since the epoch.
  ADD COLUMN filled_at bigint,
  ADD COLUMN closed_at bigint,
  -- The slice's size on disk when a sample showed that compression would save too little.
  ADD COLUMN skipped_bytes bigint,
  -- True while the slice's batches are moving to a compressed slice.
  ADD COLUMN is_compressing boolean NOT NULL DEFAULT false;
