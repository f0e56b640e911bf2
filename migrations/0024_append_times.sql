-- The append time of the partition's newest batch, in milliseconds since the epoch. Later append times are never
-- earlier.
ALTER TABLE partition_state ADD COLUMN appended_at bigint NOT NULL DEFAULT 0;
