-- A closed partition no longer accepts messages. This is recorded in its state as well as in its log.

ALTER TABLE partition_state ADD COLUMN closed boolean NOT NULL DEFAULT false;

-- Messages with a key go only to the partitions numbered up to key_partitions.
ALTER TABLE topics ADD COLUMN key_partitions integer NOT NULL DEFAULT 1;
-- The growth rule (off, messages, bytes or rate) and its limit. Null means the cluster's default.
ALTER TABLE topics ADD COLUMN growth text;
ALTER TABLE topics ADD COLUMN growth_limit bigint;
ALTER TABLE topics ADD COLUMN growth_max integer;

ALTER TABLE partitions ADD COLUMN closing boolean NOT NULL DEFAULT false;
