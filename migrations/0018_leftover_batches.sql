-- A partition that was deleted or moved away can have tens of millions of batches, too many for one statement. Its row
-- in partition_state is deleted immediately, and its batches are deleted in chunks afterwards.

CREATE TABLE leftover_batches (
  group_id integer NOT NULL,
  -- A slice that still has batches of the removed partition.
  slice integer NOT NULL,
  PRIMARY KEY (group_id, slice)
);
