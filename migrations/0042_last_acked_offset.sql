-- The offset that a worker acknowledged most recently, with which an inbox detects that its database has lost transactions.
ALTER TABLE consumer_cursors ADD COLUMN last_acked bigint;
