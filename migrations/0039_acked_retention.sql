-- How long a topic keeps a message that every consumer has finished. Null means no limit.
ALTER TABLE topics ADD COLUMN retention_acked_ms bigint;
