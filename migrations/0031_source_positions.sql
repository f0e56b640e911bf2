-- The newest batch that each partition has stored from an ordered source, such as an outbox table.

CREATE TABLE source_positions (
  -- Cascades, because the previous version also removes partitions but does not know this table.
  group_id    integer NOT NULL REFERENCES partition_state ON DELETE CASCADE,
  source_id   text NOT NULL,
  position    bigint NOT NULL,
  token       text NOT NULL,
  base_offset bigint NOT NULL,
  PRIMARY KEY (group_id, source_id)
);
