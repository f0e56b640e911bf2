-- True for a dedup key that lasts until its job is removed, and otherwise null. It is written from feature level 11 on.
ALTER TABLE held_keys ADD COLUMN is_kept boolean;

-- A row without it keeps its hash, and a row with it is never cancelled. The old proofs are put back, because the new ones
-- would hide a lost row.
DO $$
DECLARE
  proofs row_proofs[] := ARRAY(SELECT p FROM row_proofs AS p WHERE table_name IN ('held_keys', 'partition_state'));
BEGIN
  PERFORM prove_rows('held_keys', $columns$r.hash, r.message_offset, r.message_at, r.appended_at,
    convert_to(r.group_name, 'UTF8'), r.consumer_id, r.key_hash, coalesce(NOT r.is_kept, r.is_cancelled), r.ticket_of$columns$);
  DELETE FROM row_proofs WHERE table_name IN ('held_keys', 'partition_state');
  INSERT INTO row_proofs SELECT * FROM unnest(proofs);
END $$;
