-- The results, failures and cancellations of jobs. One row covers 32 offsets, because a row per job would slow down flushes.
CREATE TABLE job_outcomes (
  group_id integer NOT NULL,
  consumer_id bigint NOT NULL,
  first_offset bigint NOT NULL,
  -- One line of ASCII-only JSON per job: [offset, finish time, timestamp, state, attempts, result or error, worker, progress].
  outcomes text NOT NULL,
  PRIMARY KEY (group_id, consumer_id, first_offset)
);
-- The rows are short-lived and their total size is bounded, so compressing them would only cost CPU time.
ALTER TABLE job_outcomes ALTER COLUMN outcomes SET STORAGE EXTERNAL, SET (toast_tuple_target = 8160);

-- From this offset on, a finished message without an outcome was acknowledged by a worker.
ALTER TABLE consumer_cursors ADD COLUMN known_from bigint;
