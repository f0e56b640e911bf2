/*
 * Undoes the statements of a `publishAll` that has failed. A savepoint cannot, because it would also undo what the
 * application has written meanwhile, for example in the generator of the messages.
 */

/** A setting that lasts for the transaction, with the first and the last row id of each recorded statement. */
const RECORDS = 'sluice.outbox_inserts'
const RECORDED = `coalesce(current_setting('${RECORDS}', true), '')`

/**
 * Returns a SQL expression that records the rows of the current statement.
 * @param callId the UUID of the call
 * @param ids a SQL expression for the array of the rows' ids, which ascend
 */
export function recordingOf(callId: string, ids: string): string {
  const record = `concat('<${callId} ', ${ids}[1], ' ', ${ids}[cardinality(${ids})], '>')`
  return `set_config('${RECORDS}', ${RECORDED} || ${record}, true)`
}

/**
 * Returns the statement that deletes a call's recorded rows. Other transactions can have ids in the same range, but each
 * recorded statement is a subtransaction, so only its rows have the first one's `xmin`.
 * @param topic a SQL expression for the column `topic`
 */
export function deletionOf(callId: string, topic: string): string {
  return `DO $$ DECLARE bounds bigint[]; BEGIN
  FOR bounds IN SELECT regexp_matches(${RECORDED}, '<${callId} ([0-9]+) ([0-9]+)>', 'g')::bigint[] LOOP
    DELETE FROM sluice.outbox WHERE topic = ${topic} AND id BETWEEN bounds[1] AND bounds[2]
      AND xmin = (SELECT xmin FROM sluice.outbox WHERE topic = ${topic} AND id = bounds[1]);
  END LOOP;
END $$`
}
