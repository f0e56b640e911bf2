-- Bitmaps of the page's 32 offsets, which say how failures have ended. They are written from feature level 10 on.
ALTER TABLE job_outcomes
  ADD COLUMN discarded integer NOT NULL DEFAULT 0,
  ADD COLUMN dropped integer NOT NULL DEFAULT 0,
  ADD COLUMN claimed integer NOT NULL DEFAULT 0;

-- A row without marks keeps its hash. The old proofs are put back, because the new ones would hide a lost row.
DO $$
DECLARE
  proofs row_proofs[] := ARRAY(SELECT p FROM row_proofs AS p WHERE table_name IN ('job_outcomes', 'partition_state'));
BEGIN
  PERFORM prove_rows('job_outcomes', $columns$r.consumer_id, r.first_offset, r.outcomes || CASE
    WHEN r.discarded | r.dropped | r.claimed = 0 THEN ''
    ELSE ' ' || r.discarded::text || ' ' || r.dropped::text || ' ' || r.claimed::text END$columns$);
  DELETE FROM row_proofs WHERE table_name IN ('job_outcomes', 'partition_state');
  INSERT INTO row_proofs SELECT * FROM unnest(proofs);
END $$;
