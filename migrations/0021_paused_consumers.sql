-- A paused consumer receives no messages until it is resumed.
ALTER TABLE consumers ADD COLUMN paused boolean NOT NULL DEFAULT false;
