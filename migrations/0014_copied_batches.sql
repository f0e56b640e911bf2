-- A staging table for batches that a replica copies from another broker. They stay here until all have arrived, so that
-- a crash does not lose the progress, and the partition never mixes two states.

CREATE TABLE copied_batches (
  group_id integer NOT NULL,
  base_offset bigint NOT NULL,
  last_offset bigint NOT NULL,
  term bigint NOT NULL,
  raft_index bigint NOT NULL,
  max_timestamp bigint NOT NULL,
  bytes bytea NOT NULL,
  PRIMARY KEY (group_id, base_offset)
);
ALTER TABLE copied_batches ALTER COLUMN bytes SET STORAGE EXTERNAL;
