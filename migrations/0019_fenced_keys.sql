-- Once a partition has reported that nothing is stored under an idempotency key, it must never store a message with
-- that key, because the message may have gone to another partition. This table preserves such keys across restarts.

CREATE TABLE fenced_keys (
  -- Cascades, because the previous version also removes partitions but does not know this table.
  group_id integer NOT NULL REFERENCES partition_state ON DELETE CASCADE,
  -- The database server's time. Keys are remembered for ten minutes.
  fenced_at timestamptz NOT NULL DEFAULT now(),
  -- 24 bytes per key: the key itself (16), and the partition's end offset when it was fenced (8).
  keys bytea NOT NULL
);
CREATE INDEX fenced_keys_age ON fenced_keys (group_id, fenced_at);
