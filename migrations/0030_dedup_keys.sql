-- Dedup keys are stored separately from their messages, because a topic's window can outlast retention and compaction.

CREATE TABLE dedup_keys (
  -- Cascades, because the previous version also removes partitions but does not know this table.
  group_id integer NOT NULL REFERENCES partition_state ON DELETE CASCADE,
  -- The offset of the newest message in this row.
  last_offset bigint NOT NULL,
  -- 40 bytes per key, oldest first: the key's hash, and the offset, default timestamp and append time of its message.
  keys bytea NOT NULL,
  PRIMARY KEY (group_id, last_offset)
);
-- Hashes do not compress.
ALTER TABLE dedup_keys ALTER COLUMN keys SET STORAGE EXTERNAL;

-- A topic's deduplication window. Null means ten minutes.
ALTER TABLE topics ADD COLUMN dedup_window_ms bigint;
