-- Measuring how much of a slice is retained reads all its rows, so the result is kept across restarts.

ALTER TABLE batch_slices
  -- The fraction of the slice's disk space that retained batches use, and the highest fraction ever measured.
  ADD COLUMN retained_share real,
  ADD COLUMN peak_share real,
  -- A summary of the slice when it was measured. The measurement is outdated once the summary differs.
  ADD COLUMN fingerprint text;
