/**
 * Disables the functions that the script of version 0.4.0 has left in a database. They know neither log epochs, bitmaps and
 * named outboxes nor cancellations, so a worker or relay of that version would corrupt the tables. Unlike a function, a
 * trigger survives another run of that script.
 */
export const RETIRED_FUNCTIONS_SCHEMA: string = `DROP FUNCTION IF EXISTS sluice.outbox_guard, sluice.inbox_guard, sluice.inbox_redirect, sluice.reject_retired CASCADE;
CREATE FUNCTION sluice.reject_retired() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  RAISE feature_not_supported USING MESSAGE = 'The library of Sluice 0.4.0 cannot use this schema. Upgrade it.';
END $$;
CREATE TRIGGER retired BEFORE UPDATE ON sluice.outbox_rounds FOR EACH ROW
WHEN (current_query() LIKE '%outbox_next(%' OR current_query() LIKE '%outbox_restart(%') EXECUTE FUNCTION sluice.reject_retired();
CREATE TRIGGER retired BEFORE INSERT ON sluice.inbox FOR EACH ROW
WHEN (NEW.consumer IS NULL AND (current_query() LIKE '%inbox_claim(%' OR current_query() LIKE '%inbox_merge(%'))
EXECUTE FUNCTION sluice.reject_retired();
`
