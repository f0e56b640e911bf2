-- Retention limits for topics, and what happens to a consumer whose unread messages are deleted.

-- The limits apply to each partition separately. Null means no limit.
ALTER TABLE topics
  ADD COLUMN retention_ms bigint,
  ADD COLUMN retention_bytes bigint,
  ADD COLUMN retention_messages bigint;

-- 'earliest' or 'none'.
ALTER TABLE consumers ADD COLUMN auto_offset_reset text NOT NULL DEFAULT 'earliest';

-- The total size of this batch and all earlier ones in its partition, so that the size of any range is a subtraction.
-- It is 0 for batches from before this migration, which are therefore deleted first.
ALTER TABLE record_batches ADD COLUMN end_bytes bigint NOT NULL DEFAULT 0;

-- The end_bytes of the newest batch.
ALTER TABLE partition_state ADD COLUMN end_bytes bigint NOT NULL DEFAULT 0;
