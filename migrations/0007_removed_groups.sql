-- Tombstones of deleted partitions. After a crash, the broker's stored metadata may predate the deletion, so a Raft
-- group that is listed here is never reopened. Raft group ids are never reused.

CREATE TABLE removed_groups (
  group_id integer PRIMARY KEY
);
