// A group that replaces another takes over its unacknowledged jobs, some of which that group's inbox has applied.
import { sqlText } from './sql-literal.js'

/** The streams in which one replaced group has recorded a partition's messages. */
export interface PredecessorStreams {
  readonly group: string
  readonly streams: readonly bigint[]
}

/** Consecutive messages of one log epoch. */
interface Span {
  readonly from: number
  readonly count: number
  readonly logEpoch: number
}

/** Returns a SQL expression with a digit for each message of a span, which is 1 if a replaced group has applied it. */
export function appliedBySql(
  predecessors: readonly PredecessorStreams[],
  { from, count, logEpoch }: Span,
): string {
  const owners = predecessors.flatMap(({ group, streams }) =>
    streams
      .flatMap((stream) => [stream, ~stream])
      .map((stream) => `((${stream})::bigint, ${sqlText(group)})`),
  )
  // An older schema has no column for the bitmap.
  return `(WITH known AS MATERIALIZED (
    SELECT offsets, to_jsonb(inbox) ->> 'bitmap' AS digits FROM (VALUES ${owners.join()}) AS owner (of_stream, of_group)
    JOIN sluice.inbox ON int8range(stream, stream, '[]') @> of_stream AND group_name = of_group
    WHERE offsets && int8range(${from}, ${from + count}) AND log_epoch = ${logEpoch}
  ) SELECT string_agg(EXISTS (
    SELECT FROM known WHERE CASE WHEN offsets @> place
      THEN coalesce(substr(digits, (place - lower(offsets))::integer + 1, 1), '1') = '1' END
  )::integer::text, '' ORDER BY place) FROM generate_series((${from})::bigint, ${from + count - 1}) AS place)`
}
