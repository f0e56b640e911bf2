import { describeType, JOB_OPTIONS, type JobOption, type JobOptionFields } from '../publish/job-options.js'

/**
 * Its value is an object with a job's options except the priority, as fields of a produce request. The cluster rejects the
 * name, so an older relay cannot publish the row without them.
 */
const OPTIONS_HEADER = 'sluice.options'
/** The rest of the name is the priority, and the value is null. */
const PRIORITY_HEADER_PREFIX = 'sluice.priority.'

type Headers = Readonly<Record<string, unknown>>

export const OPTIONS_SCHEMA: string = `-- Gives its own options to the job in the row that a publish function has just returned. They replace any earlier ones.
CREATE OR REPLACE FUNCTION sluice.set_options(topic text, id bigint, options jsonb, outbox text DEFAULT NULL)
RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  problem text := 'the options must be a JSON object';
  marks jsonb;
BEGIN
  options := jsonb_strip_nulls(options);
  IF jsonb_typeof(options) = 'object' THEN
    SELECT min(CASE name
      ${JOB_OPTIONS.map(checkOf).join('\n      ')}
      ELSE format('unknown option %L; the options are ${JOB_OPTIONS.map(({ field }) => field).join(', ')}', left(name, 60))
    END) INTO problem FROM jsonb_each(options) AS given (name, content);
  END IF;
  IF problem IS NULL THEN
    marks := jsonb_strip_nulls(jsonb_build_object('${OPTIONS_HEADER}', nullif(options - 'priority', '{}')));
    IF options -> 'priority' <> '0' THEN
      marks := marks || jsonb_build_object('${PRIORITY_HEADER_PREFIX}' || (options ->> 'priority'), NULL);
    END IF;
    UPDATE sluice.outbox AS added SET headers = (coalesce(headers, '{}') - ARRAY(
      SELECT name FROM jsonb_object_keys(headers) AS name WHERE name = '${OPTIONS_HEADER}' OR name LIKE '${PRIORITY_HEADER_PREFIX}%'
    )) || marks WHERE added.topic = concat_ws('/', set_options.outbox, set_options.topic) AND added.id = set_options.id;
    IF FOUND THEN
      RETURN id;
    END IF;
  END IF;
  RAISE invalid_parameter_value USING MESSAGE = 'sluice.publish: ' || coalesce(problem, format('the topic %L has no row %s', topic, id));
END $$;
`

function checkOf({ field, type }: JobOption): string {
  const isValid =
    'min' in type
      ? `content::text ~ '^-?[0-9]+$' AND content BETWEEN '${type.min}' AND '${type.max}'`
      : `content IN (${type.choices.map((choice) => `'${JSON.stringify(choice)}'`).join(', ')})`
  return `WHEN '${field}' THEN CASE WHEN NOT (${isValid})
        THEN '${field} must be ${describeType(type)}, not ' || left(content::text, 60) END`
}

/** Returns the headers that `sluice.set_options` would add for the fields of a produce request, if any. */
export function optionHeaders(message: object): Headers | undefined {
  const given = JOB_OPTIONS.filter(({ field }) => field in message)
  if (given.length === 0) return undefined
  const { priority, ...others } = Object.fromEntries(
    given.map(({ field }) => [field, (message as JobOptionFields)[field]]),
  )
  return {
    ...(typeof priority === 'number' && { [`${PRIORITY_HEADER_PREFIX}${priority}`]: null }),
    ...(Object.keys(others).length > 0 && { [OPTIONS_HEADER]: others }),
  }
}

/** Moves a row's options from the headers of its message to the fields. */
export function unpackOptions(message: Record<string, unknown>): void {
  const headers = message['headers'] as Headers | undefined
  for (const name in headers) {
    if (name === OPTIONS_HEADER) Object.assign(message, headers[name])
    else if (name.startsWith(PRIORITY_HEADER_PREFIX))
      message['priority'] = name.slice(PRIORITY_HEADER_PREFIX.length)
    else continue
    message['headers'] = { ...(message['headers'] as Headers), [name]: undefined }
  }
}
