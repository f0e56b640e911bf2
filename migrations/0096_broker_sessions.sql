-- The triggers of the proofs took every session with a timeout of two minutes for a broker's. If that was the server's
-- default, an operator's DELETE also updated the proofs, so the loss was hidden and could outvote an intact replica.
-- Brokers up to 0.7.0 set the timeout in their sessions. Later ones also set sluice.broker, which is much cheaper to check.
CREATE FUNCTION has_own_timeout() RETURNS boolean LANGUAGE sql STABLE
AS $$SELECT source = 'session' FROM pg_catalog.pg_settings WHERE name = 'idle_in_transaction_session_timeout'$$;

-- Calling prove_rows again would declare the stored rows complete, so only the conditions are replaced.
DO $migration$
DECLARE
  condition text := $$WHEN (starts_with(current_setting('application_name'), 'sluice broker ')
        OR (current_setting('idle_in_transaction_session_timeout') = '2min'
          AND (current_setting('sluice.broker', true) = 'on' OR has_own_timeout())))
      EXECUTE FUNCTION$$;
  definition text;
BEGIN
  FOR definition IN
    SELECT pg_get_functiondef('prove_rows'::regproc)
    UNION ALL
    SELECT replace(pg_get_triggerdef(trigger.oid), 'CREATE TRIGGER', 'CREATE OR REPLACE TRIGGER')
    FROM pg_trigger AS trigger JOIN pg_class ON pg_class.oid = tgrelid
    WHERE tgname IN ('prove_insert', 'prove_update', 'prove_delete', 'prove_truncate') AND pg_table_is_visible(pg_class.oid)
  LOOP
    EXECUTE regexp_replace(definition, 'WHEN \(+current_setting.*\)\s+EXECUTE FUNCTION', condition);
  END LOOP;
END $migration$;
