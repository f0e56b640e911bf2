-- A broker that has lost its log starts a new one after the state in the database. The new log needs the Raft group's
-- members at that index.

-- The encoded Raft configuration in force at applied_index, or null until a log entry has set one.
ALTER TABLE partition_state ADD COLUMN log_configuration bytea;
