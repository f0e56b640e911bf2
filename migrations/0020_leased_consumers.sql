-- The lease settings of consumers with per-message acknowledgement.
ALTER TABLE consumers ADD COLUMN leases jsonb;
