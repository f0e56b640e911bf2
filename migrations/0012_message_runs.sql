-- The idempotency keys of a batch's messages, so that a retried request is stored once, even after a restart. The batch
-- contains the same bytes; this column allows reading them without it.

-- Packed as in the batch's first record, or null if the batch has no keys.
ALTER TABLE record_batches ADD COLUMN runs bytea;
ALTER TABLE record_batches ALTER COLUMN runs SET STORAGE EXTERNAL;
