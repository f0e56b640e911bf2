-- The unfinished messages of consumers that acknowledge each message. From feature level 5 on they are stored here, so that a
-- flush writes only those that changed. Below it they are part of consumer_cursors.grants.
CREATE TABLE consumer_leases (
  group_id integer NOT NULL,
  consumer_id bigint NOT NULL,
  first_offset bigint NOT NULL,
  -- ready, leased, backing-off, blocked or parked.
  state text NOT NULL,
  -- JSON in ASCII. It is not jsonb, which rejects some characters of handlers' errors.
  lease text NOT NULL,
  PRIMARY KEY (group_id, consumer_id, first_offset)
);
