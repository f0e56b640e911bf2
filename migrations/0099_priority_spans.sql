-- The offset ranges outside which no message of a partition has a priority (ADR 83). It is empty below feature level 10.
CREATE TABLE priority_spans (
  -- Cascades, because the previous version also removes partitions but does not know this table.
  group_id integer PRIMARY KEY REFERENCES partition_state ON DELETE CASCADE,
  -- Ascending pairs of a first offset and an exclusive end.
  spans    bigint[][] NOT NULL
) WITH (fillfactor = 50);

SELECT prove_rows('priority_spans', 'r.spans');
