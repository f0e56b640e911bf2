-- The unfinished messages of consumers with per-message acknowledgement. From feature level 5 on, they are stored here,
-- so that a flush writes only the changed ones. Below level 5, they are part of consumer_cursors.grants.
CREATE TABLE consumer_leases (
  group_id integer NOT NULL,
  consumer_id bigint NOT NULL,
  first_offset bigint NOT NULL,
  -- ready, leased, backing-off, blocked or parked.
  state text NOT NULL,
  -- ASCII-only JSON. The type is not jsonb, which rejects some characters that handlers' errors can contain.
  lease text NOT NULL,
  PRIMARY KEY (group_id, consumer_id, first_offset)
);
