import { lagOf } from '../consume/consumer-identity.js'
import type { Registration } from '../consume/registration.js'
import { SluiceError } from '../sluice-error.js'
import { consumerKeyOf, epochStreamOf, streamOf } from './inbox-claims.js'
import { type SqlSession, sqlText } from './sql-session.js'

/** The check is retried, so this only bounds how long it delays a stopping worker, in milliseconds. */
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

function rowsOf({ registration, group }: Check): string {
  return `sluice.inbox WHERE group_name = ${sqlText(group)}
    AND regexp_replace(partition_name, '[.][0-9]+$', '') = ${sqlText(registration.identity.topic_name)}
    AND (consumer IS NULL OR starts_with(consumer, ${sqlText(`${registration.clusterId!}/`)}))`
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
async function checkAcks({ pool, registration, group, written, report }: Check): Promise<void> {
  const { requests, identity } = registration
  const { partitions } = await lagOf(requests, identity, { deadline: performance.now() + LAG_TIMEOUT_MS })
  for (const { partition, last_acked: last } of partitions) {
    if (last === undefined) continue
    const { offset, log_epoch: logEpoch } = last
    const stream = streamOf(registration, partition)
    const inStreams = [stream, epochStreamOf(stream, group, logEpoch)].map(
      (one) => `int8range(stream, stream, '[]') @> ${one}::bigint`,
    )
    const isApplied = await pool.select(
      `SELECT bool_or(upper(offsets) > ${offset} AND coalesce(log_epoch = ${logEpoch}, true)) FROM sluice.inbox
      WHERE (${inStreams.join(' OR ')}) AND lower(offsets) <= ${offset}`,
    )
    if (isApplied === 'true') continue
    const error = new SluiceError(
      'INBOX_BEHIND',
      `The group ${group} has acknowledged offset ${offset} of ${partition}, but the inbox lacks it, so the database has probably lost transactions ` +
        'in a restore or failover. Seek the group to before the loss, and start its workers again. The inbox skips the messages that it still has.',
      { retriable: false, outcome: 'no' },
    )
    if (isApplied === 'false' || written.has(stream)) throw error
    report(error)
  }
}
