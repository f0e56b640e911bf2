import { lagOf } from '../consume/registration/consumer-identity.js'
import type { Batch } from '../consume/held/held-deliveries.js'
import type { Registration } from '../consume/registration/registration.js'
import { SluiceError } from '../sluice-error.js'
import { consumerKeyOf, epochStreamOf, streamOf } from './inbox-claims.js'
import { sqlText } from './sql-literal.js'
import type { SqlSession } from './sql-session.js'

/** The check is retried, so this only bounds how long it delays a stopping worker. */
const LAG_TIMEOUT_MS = 5000

interface Check {
  readonly pool: SqlSession
  readonly registration: Registration
  readonly group: string
  /** The streams in which this worker has committed rows. */
  readonly written: ReadonlySet<bigint>
  readonly report: (error: SluiceError) => void
}

/**
 * Checks that no restore has made the inbox and a consumer group disagree.
 * @returns the database instance for which the result holds
 * @throws SluiceError INBOX_MISMATCH, INBOX_BEHIND; the error of a request or of the database library
 */
export async function checkRestores(check: Check): Promise<string> {
  const instance = (await check.pool.select('sluice.database_instance()'))!
  await checkConsumer(check)
  await checkAcks(check)
  return instance
}

/** A restored cluster releases scheduled messages again at new offsets, so the inbox cannot recognise them. */
export function duplicateWarnings(fresh: Batch): readonly SluiceError[] {
  return fresh
    .filter(({ message }) => message.headers['possible-duplicate'] === 'restore')
    .map(
      ({ message: { offset, partition } }) =>
        new SluiceError(
          'POSSIBLE_DUPLICATE',
          `The delayed message or tick at offset ${offset} of ${partition} was due before the cluster was restored, so it may have been applied or cancelled already. ` +
            'The handler receives it as a new message. Check its effects.',
          { retriable: false, outcome: 'unknown' },
        ),
    )
}

function rowsOf({ registration, group }: Check): string {
  return `sluice.inbox WHERE group_name = ${sqlText(group)}
    AND regexp_replace(partition_name, '[.][0-9]+$', '') = ${sqlText(registration.identity.topic_name)}
    AND (consumer IS NULL OR starts_with(consumer, ${sqlText(`${registration.clusterId}/`)}))`
}

/** A group that is missing from a cluster's backup is created again, and would apply the backup's messages twice. */
async function checkConsumer(check: Check): Promise<void> {
  const { pool, registration, group } = check
  const { lineage, identity } = registration
  const key = consumerKeyOf(registration)
  const latest = await pool.select(
    `SELECT json_build_array(consumer, lineage) FROM ${rowsOf(check)} AND consumer IS NOT NULL
    ORDER BY consumer = ${sqlText(key)} DESC, applied_at DESC LIMIT 1`,
  )
  if (latest === undefined) return
  const [earlierKey, earlierLineage] = JSON.parse(latest) as [string, string | null]
  const isComparable = lineage !== undefined && earlierLineage !== null
  const isNewTopic = isComparable && lineage.split('/')[0] !== earlierLineage.split('/')[0]
  const wasRestored =
    (isComparable && lineage !== earlierLineage) ||
    Number(earlierKey.split('/').at(-1)) > identity.consumer_id
  if (earlierKey === key || isNewTopic || !wasRestored) return
  throw new SluiceError(
    'INBOX_MISMATCH',
    `The group ${group} of ${identity.topic_name} was created again after a restore of the cluster. To apply all messages again, ` +
      `delete its rows from sluice.inbox. To skip those that it has applied, run: SELECT sluice.inbox_transfer('${group}', '${earlierKey}', '${key}')`,
    { retriable: false, outcome: 'no' },
  )
}

/**
 * A worker acks only after its commit, so the inbox must have each partition's last acknowledged message. A partition without rows
 * up to that message is only reported, because deleting a group's rows is the documented way to make the inbox forget.
 */
async function checkAcks(check: Check): Promise<void> {
  const { pool, registration, group, written, report } = check
  const { requests, identity } = registration
  const { partitions } = await lagOf(requests, identity, { deadline: performance.now() + LAG_TIMEOUT_MS })
  const names = partitions.map(({ partition }) => partition)
  let advice: string | undefined
  for (const { partition, last_acked: last } of partitions) {
    if (last === undefined) continue
    const { offset, log_epoch: logEpoch } = last
    const stream = streamOf(registration, partition)
    const inStreams = [stream, epochStreamOf(stream, group, logEpoch)]
      .flatMap((one) => [one, ~one])
      .map((one) => `int8range(stream, stream, '[]') @> (${one})::bigint`)
    // An older schema has no column for the bitmap.
    const bitmap = "to_jsonb(inbox) ->> 'bitmap'"
    const hasOffset = `CASE WHEN upper(offsets) <= ${offset} THEN false WHEN ${bitmap} IS NULL THEN true
      ELSE substr(${bitmap}, (${offset} - lower(offsets))::integer + 1, 1) = '1' END`
    const isApplied = await pool.select(
      `SELECT bool_or(${hasOffset} AND coalesce(log_epoch = ${logEpoch}, true)) FROM sluice.inbox
      WHERE (${inStreams.join(' OR ')}) AND lower(offsets) <= ${offset}`,
    )
    if (isApplied === 'true') continue
    advice ??= await seekAdvice(check, names)
    const error = new SluiceError(
      'INBOX_BEHIND',
      `The group ${group} has acknowledged offset ${offset} of ${partition}, but the inbox lacks it, so the database has probably lost transactions ` +
        'in a restore or failover. Earlier offsets and other partitions may be affected too. A seek applies the lost messages, and the inbox skips the rest. ' +
        `Replayed handlers publish their messages again, so first make sure that the consumers of those deduplicate them by a unique key.\n${advice}`,
      { retriable: false, outcome: 'no' },
    )
    if (isApplied === 'false' || written.has(stream)) throw error
    report(error)
  }
}

/**
 * Returns the commands that replay everything since the group began to use the inbox. No later position is safe, because
 * transactions commit out of order, and a gap that a lost one leaves looks like that of a dead letter.
 */
async function seekAdvice(check: Check, partitions: readonly string[]): Promise<string> {
  const { pool, registration, group } = check
  const seek = `  npx sluice group seek ${group} --topic ${registration.identity.topic_name} --to`
  const streams = partitions.map((partition) => streamOf(registration, partition))
  const json = await pool.select(
    `SELECT json_object_agg(partition_name, start) FROM (SELECT partition_name, min(lower(offsets)) AS start FROM ${rowsOf(check)}
    AND (consumer = ${sqlText(consumerKeyOf(registration))} OR stream IN (${streams.join()})) GROUP BY partition_name) AS starts`,
  )
  const starts = JSON.parse(json ?? '{}') as Readonly<Record<string, number>>
  const late = partitions.filter((partition) => starts[partition] !== 0)
  const lines = ["Stop the group's workers and run:", `${seek} earliest`]
  if (late.length > 0)
    lines.push(
      'Only if the group skipped older messages, or handled them without the inbox, also run this before you start the workers:',
      ...late.map(
        (partition) =>
          `${seek} ${starts[partition] ?? "'<time when it began to use the inbox>'"} --partition ${partition}`,
      ),
    )
  return lines.join('\n')
}
