-- A topic's default durability for produce requests. Null means quorum.
ALTER TABLE topics ADD COLUMN acks text;
