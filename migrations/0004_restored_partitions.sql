-- A partition that was restored from a peer's snapshot is ahead of this broker's log until the log is reset to it. A
-- crash can happen in between, so the data needed to reset the log is stored with the state.

-- The encoded Raft configuration at applied_index after a restore, and otherwise null.
ALTER TABLE partition_state ADD COLUMN configuration bytea;
