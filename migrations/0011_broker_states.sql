-- A broker's rack and its state: 'joining', 'active', 'maintenance', 'removing' or 'evicted'.

ALTER TABLE brokers ADD COLUMN rack text NOT NULL DEFAULT '', ADD COLUMN state text NOT NULL DEFAULT 'active';
