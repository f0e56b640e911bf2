-- One text value cannot hold a large metadata snapshot. While `metadata_state.snapshot` is null, the snapshot at
-- `metadata_state.snapshot_index` is here: its JSON, cut into chunks that are each compressed with gzip. Every snapshot
-- replaces all rows.

CREATE TABLE metadata_snapshot_chunks (
  number integer PRIMARY KEY,
  bytes bytea NOT NULL
);

ALTER TABLE metadata_snapshot_chunks ALTER COLUMN bytes SET STORAGE EXTERNAL;
