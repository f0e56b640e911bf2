-- Dedup keys are stored apart from their messages, because the window of a topic may outlast retention and compaction.

CREATE TABLE dedup_keys (
  -- The previous version, which does not know this table, removes partitions as well.
  group_id integer NOT NULL REFERENCES partition_state ON DELETE CASCADE,
  -- Offset of the newest message of this row.
  last_offset bigint NOT NULL,
  -- 40 bytes for each key, oldest first: its hash, and the offset, default timestamp and append time of its message.
  keys bytea NOT NULL,
  PRIMARY KEY (group_id, last_offset)
);
-- Hashes do not compress.
ALTER TABLE dedup_keys ALTER COLUMN keys SET STORAGE EXTERNAL;

-- Null: ten minutes.
ALTER TABLE topics ADD COLUMN dedup_window_ms bigint;
