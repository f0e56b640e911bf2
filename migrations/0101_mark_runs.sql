-- The offset after a run of pages whose jobs are all discarded, or 0. It is written from feature level 11 on.
ALTER TABLE job_outcomes ADD COLUMN run_end bigint NOT NULL DEFAULT 0;

-- A row without a run keeps its hash. The old proofs are put back, because the new ones would hide a lost row.
DO $$
DECLARE
  proofs row_proofs[] := ARRAY(SELECT p FROM row_proofs AS p WHERE table_name IN ('job_outcomes', 'partition_state'));
BEGIN
  PERFORM prove_rows('job_outcomes', $columns$r.consumer_id, r.first_offset, r.outcomes || CASE
    WHEN r.discarded | r.dropped | r.claimed = 0 THEN ''
    ELSE ' ' || r.discarded::text || ' ' || r.dropped::text || ' ' || r.claimed::text END || CASE
    WHEN r.run_end = 0 THEN '' ELSE ' ' || r.run_end::text END$columns$);
  DELETE FROM row_proofs WHERE table_name IN ('job_outcomes', 'partition_state');
  INSERT INTO row_proofs SELECT * FROM unnest(proofs);
END $$;
