/* Reserved headers mark the rows that are not ordinary messages. */
export const CANCEL_HEADER = 'sluice.cancel'
/** Its value is null, which the cluster omits. */
export const TOMBSTONE_HEADER = 'sluice.tombstone'
/** Its value is an object with the dedup fields of a produce request. */
export const DEDUP_HEADER = 'sluice.dedup'
/** The rest of the name is the ticket of a message without a dedup key. Its value is null. */
export const TICKET_HEADER_PREFIX = 'sluice.ticket.'

const UNIQUE = `headers jsonb DEFAULT NULL, deliver_at timestamptz DEFAULT NULL,
  dedup_until text DEFAULT NULL, dedup_group text DEFAULT NULL, outbox text DEFAULT NULL, ticket uuid DEFAULT NULL`
const OPTIONAL =
  'headers jsonb DEFAULT NULL, deliver_at timestamptz DEFAULT NULL, schedule_id text DEFAULT NULL'

export const PUBLISH_SCHEMA: string = `-- Validates and inserts a row. The kind is message, unique, tombstone or cancel.
CREATE OR REPLACE FUNCTION sluice.outbox_add(
  kind text, outbox text, topic text, value bytea, key bytea, headers jsonb, deliver_at timestamptz, schedule_id text,
  dedup_key text DEFAULT NULL, dedup_until text DEFAULT NULL, dedup_group text DEFAULT NULL, ticket uuid DEFAULT NULL
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  size_bytes bigint := octet_length(value) + coalesce(octet_length(key), 0);
  bytes_max integer := (SELECT message_bytes_max FROM sluice.settings);
  dedup_bytes bytea := convert_to(left(dedup_key, 1000), 'UTF8');
  dedup_length integer := coalesce(length(dedup_bytes, 'UTF8'), 0);
  problem text;
  ticket_header text;
  new_id bigint;
BEGIN
  headers := nullif(headers, 'null');
  IF jsonb_typeof(headers) = 'object' THEN
    ticket_header := jsonb_path_query_first(headers, '$.keyvalue().key ? (@ starts with "${TICKET_HEADER_PREFIX}")') #>> '{}';
    headers := jsonb_strip_nulls(headers);
  END IF;
  IF jsonb_typeof(headers) = 'object' AND headers <> '{}' THEN
    SELECT size_bytes + coalesce(sum(octet_length(name) + octet_length(content #>> '{}')), 0), CASE
        WHEN count(*) > 100 THEN 'a message can have at most 100 headers'
        WHEN bool_or(jsonb_typeof(content) <> 'string') THEN 'the value of a header must be a string'
        WHEN bool_or(name LIKE 'sluice.%') THEN 'header names that begin with sluice. are reserved'
      END
    INTO size_bytes, problem FROM jsonb_each(headers) AS header (name, content);
  END IF;
  IF octet_length(dedup_bytes) > 200 THEN
    -- The cluster counts UTF-16 code units, of which a character with four bytes has two.
    SELECT dedup_length + count(*) INTO dedup_length
    FROM generate_series(0, octet_length(dedup_bytes) - 1) AS place WHERE get_byte(dedup_bytes, place) >= 240;
  END IF;
  problem := CASE
    WHEN topic IS NULL OR topic COLLATE "C" !~ '^[A-Za-z0-9._-]{1,200}$' OR topic IN ('.', '..')
      THEN format('the topic must be 1 to 200 letters, digits, dots, underscores or hyphens, not %L', left(topic, 60))
    WHEN outbox COLLATE "C" !~ '^[A-Za-z0-9._-]{1,200}$'
      THEN format('the outbox must be 1 to 200 letters, digits, dots, underscores or hyphens, not %L', left(outbox, 60))
    WHEN value IS NULL THEN 'the value must not be null'
    WHEN jsonb_typeof(headers) <> 'object' THEN 'the headers must be a JSON object'
    WHEN size_bytes > bytes_max
      THEN format('the message is %s bytes including its key and headers; the limit is %s. Raise message_bytes_max in the table sluice.settings, and in the topic.', size_bytes, bytes_max)
    WHEN deliver_at > clock_timestamp() + interval '8784 hours' THEN 'deliver_at must be at most 366 days from now'
    WHEN kind = 'cancel' AND schedule_id IS NULL THEN 'schedule_id must not be null'
    WHEN kind <> 'cancel' AND schedule_id IS NOT NULL AND deliver_at IS NULL THEN 'schedule_id needs deliver_at'
    WHEN octet_length(schedule_id) > 200 OR schedule_id IN ('', '.', '..') OR schedule_id ~ '[[:cntrl:]]'
      THEN 'schedule_id must have 1 to 200 bytes without control characters, and must not be . or ..'
    WHEN kind <> 'unique' THEN problem
    WHEN dedup_length NOT BETWEEN 1 AND 200 THEN 'dedup_key must have 1 to 200 characters (UTF-16 code units)'
    WHEN dedup_until NOT IN ('window', 'finished', 'removed') THEN 'dedup_until must be window, finished or removed'
    WHEN dedup_group IS NOT NULL AND coalesce(dedup_until, 'window') = 'window' THEN 'dedup_group needs dedup_until finished or removed'
    WHEN dedup_group COLLATE "C" !~ '^[A-Za-z0-9._-]{1,200}$' OR dedup_group IN ('.', '..')
      THEN format('dedup_group must be 1 to 200 letters, digits, dots, underscores or hyphens, not %L', left(dedup_group, 60))
    ELSE problem
  END;
  IF problem IS NOT NULL THEN
    RAISE invalid_parameter_value USING MESSAGE = 'sluice.publish: ' || problem;
  END IF;
  headers := CASE kind
    WHEN 'cancel' THEN '{"${CANCEL_HEADER}": true}'
    WHEN 'tombstone' THEN coalesce(headers, '{}') || '{"${TOMBSTONE_HEADER}": null}'
    WHEN 'unique' THEN coalesce(headers, '{}') || jsonb_build_object('${DEDUP_HEADER}', jsonb_strip_nulls(
      jsonb_build_object('dedup_key', dedup_key, 'dedup_until', dedup_until, 'dedup_group', dedup_group, 'ticket', ticket)
    ))
    ELSE headers
  END;
  IF ticket_header IS NOT NULL THEN
    headers := headers || jsonb_build_object(ticket_header, NULL);
  END IF;
  INSERT INTO sluice.outbox AS added (topic, key, value, headers, deliver_at, schedule_id)
  VALUES (concat_ws('/', outbox, topic), key, value, headers, deliver_at, schedule_id) RETURNING added.id INTO new_id;
  RETURN new_id;
END $$;

CREATE OR REPLACE FUNCTION sluice.publish_bytes(
  topic text, value bytea, key bytea DEFAULT NULL,
  ${OPTIONAL}
) RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.outbox_add('message', NULL, topic, value, key, headers, deliver_at, schedule_id)
$$;

CREATE OR REPLACE FUNCTION sluice.publish_bytes_to(
  outbox text, topic text, value bytea, key bytea DEFAULT NULL,
  ${OPTIONAL}
) RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.outbox_add('message', coalesce(outbox, ''), topic, value, key, headers, deliver_at, schedule_id)
$$;

CREATE OR REPLACE FUNCTION sluice.publish_unique_bytes(
  topic text, value bytea, dedup_key text, key bytea DEFAULT NULL,
  ${UNIQUE}
) RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.outbox_add('unique', outbox, topic, value, key, headers, deliver_at, NULL, dedup_key, dedup_until, dedup_group, ticket)
$$;

${['text', 'json', 'jsonb']
  .map(
    (type) => `CREATE OR REPLACE FUNCTION sluice.publish(
  topic text, value ${type}, key text DEFAULT NULL,
  ${OPTIONAL}
) RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.publish_bytes(topic, convert_to(value::text, 'UTF8'), convert_to(key, 'UTF8'), headers, deliver_at, schedule_id)
$$;

CREATE OR REPLACE FUNCTION sluice.publish_to(
  outbox text, topic text, value ${type}, key text DEFAULT NULL,
  ${OPTIONAL}
) RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.publish_bytes_to(outbox, topic, convert_to(value::text, 'UTF8'), convert_to(key, 'UTF8'), headers, deliver_at, schedule_id)
$$;

CREATE OR REPLACE FUNCTION sluice.publish_unique(
  topic text, value ${type}, dedup_key text, key text DEFAULT NULL,
  ${UNIQUE}
) RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.publish_unique_bytes(
    topic, convert_to(value::text, 'UTF8'), dedup_key, convert_to(key, 'UTF8'), headers, deliver_at, dedup_until, dedup_group, outbox, ticket
  )
$$;`,
  )
  .join('\n\n')}

CREATE OR REPLACE FUNCTION sluice.publish_tombstone(topic text, key text, headers jsonb DEFAULT NULL, outbox text DEFAULT NULL)
RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.outbox_add('tombstone', outbox, topic, '', convert_to(key, 'UTF8'), headers, NULL, NULL)
$$;

CREATE OR REPLACE FUNCTION sluice.cancel(topic text, schedule_id text, outbox text DEFAULT NULL)
RETURNS bigint LANGUAGE sql AS $$
  SELECT sluice.outbox_add('cancel', outbox, topic, '', NULL, NULL, NULL, schedule_id)
$$;
`
