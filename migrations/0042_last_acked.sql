-- The message that an inbox acknowledged most recently, with which it detects that its database has lost transactions.
ALTER TABLE consumer_cursors ADD COLUMN last_acked jsonb;
