-- The messages and state of this broker's partitions. group_id is the id of a partition's Raft group. Nothing is
-- updated per message: a batch is one row, and a transaction writes many batches.

CREATE TABLE record_batches (
  group_id integer NOT NULL,
  base_offset bigint NOT NULL,
  last_offset bigint NOT NULL,
  term bigint NOT NULL,
  raft_index bigint NOT NULL,
  -- Milliseconds since the epoch.
  base_timestamp bigint NOT NULL,
  max_timestamp bigint NOT NULL,
  -- The largest timestamp of this batch and all earlier ones. Unlike message timestamps, it never decreases, so an
  -- index can find the first batch that reaches a given time.
  latest_timestamp bigint NOT NULL,
  -- The batch, in the same format as on the wire and in the log.
  bytes bytea NOT NULL,
  -- The positions of the batch's records, one element per record. Starts count from 0, and a length of -1 means null.
  timestamp_deltas bigint[] NOT NULL,
  key_starts integer[] NOT NULL,
  key_lengths integer[] NOT NULL,
  value_starts integer[] NOT NULL,
  value_lengths integer[] NOT NULL,
  PRIMARY KEY (group_id, base_offset),
  CHECK (last_offset >= base_offset)
);

-- Stored uncompressed and out of line, so that a count does not read the bytes, and a substring reads only its part.
ALTER TABLE record_batches ALTER COLUMN bytes SET STORAGE EXTERNAL;

CREATE INDEX record_batches_time ON record_batches (group_id, latest_timestamp, base_offset);

CREATE TABLE partition_state (
  group_id integer PRIMARY KEY,
  topic text NOT NULL,
  number integer NOT NULL,
  applied_index bigint NOT NULL,
  applied_term bigint NOT NULL,
  next_offset bigint NOT NULL,
  log_start bigint NOT NULL,
  -- The latest_timestamp of the newest batch, or null before the first batch.
  latest_timestamp bigint
) WITH (fillfactor = 50);

CREATE TABLE consumer_cursors (
  group_id integer NOT NULL,
  consumer_id bigint NOT NULL,
  -- Offset of the next message to deliver.
  cursor bigint NOT NULL,
  grants jsonb NOT NULL,
  PRIMARY KEY (group_id, consumer_id)
) WITH (fillfactor = 70);

CREATE TABLE producer_sequences (
  group_id integer NOT NULL,
  producer_id bigint NOT NULL,
  epoch integer NOT NULL,
  last_sequence bigint NOT NULL,
  -- Milliseconds since the epoch.
  at bigint NOT NULL,
  batches jsonb NOT NULL,
  PRIMARY KEY (group_id, producer_id)
) WITH (fillfactor = 70);
