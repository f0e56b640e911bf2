-- Replicas that were moved away from this broker. The broker's stored metadata may predate the move, so a replica is
-- reopened only for a later move.

CREATE TABLE dropped_replicas (
  group_id integer PRIMARY KEY,
  -- The id of the partition's latest move when the replica was dropped.
  move_id bigint NOT NULL
);
