-- The offset up to which batches have been joined or found unsuitable, so that a new leader does not scan them again.
-- It can differ between replicas.
ALTER TABLE partition_state ADD COLUMN joined_to bigint NOT NULL DEFAULT 0;

-- Joined batches pass through this table within one transaction. It compresses them, and they stay compressed in a
-- slice that has no compression itself. It needs every column of record_batches.
CREATE UNLOGGED TABLE compressing_batches (LIKE record_batches);
ALTER TABLE compressing_batches ALTER bytes SET COMPRESSION pglz;
