-- A topic's message size limit. Null means the write managers' default.
ALTER TABLE topics ADD COLUMN message_bytes_max bigint;
