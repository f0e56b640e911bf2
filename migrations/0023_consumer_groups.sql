-- The name of the consumer group that shares this consumer, if any.
ALTER TABLE consumers ADD COLUMN group_name text;
