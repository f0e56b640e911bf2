import { createHash } from 'node:crypto'
import type { Delivery } from '../consume/held/delivery.js'
import type { Registration } from '../consume/registration/registration.js'
import { SluiceError } from '../sluice-error.js'
import { appliedBySql } from './inbox-predecessors.js'
import { sqlText } from './sql-literal.js'
import type { SqlSession } from './sql-session.js'

/** Deliveries with consecutive offsets in one partition and log epoch. */
export interface Run {
  readonly stream: bigint
  readonly deliveries: Delivery[]
}

export interface Claimant {
  readonly registration: Registration
  readonly group: string
}

export interface Claim {
  readonly transactionId: string
  /** The value of `sluice.database_instance()`. */
  readonly instance: string
  /** The deliveries that no earlier transaction has applied, in this group or in one that it has replaced. */
  readonly fresh: ReadonlySet<Delivery>
  readonly runs: readonly Run[]
}

/**
 * Records in a transaction that it applies these deliveries. If another message has used an offset before a restore of the
 * cluster, the new one is recorded in a separate stream for its log epoch, so that neither is forgotten.
 * @throws SluiceError INBOX_MISMATCH
 */
export async function claim(
  session: SqlSession,
  claimant: Claimant,
  deliveries: readonly Delivery[],
): Promise<Claim> {
  const { registration, group } = claimant
  const fresh = new Set<Delivery>()
  const reused: Delivery[] = []
  const record = async (runs: readonly Run[], inheritedSql = 'NULL'): Promise<readonly string[]> => {
    const calls = runs.map((run) => callOf(run, claimant)).join()
    const result = await session.select(
      `concat_ws(' ', array_to_string(ARRAY[${calls}], ''), pg_current_xact_id(), sluice.database_instance(), ${inheritedSql})`,
    )
    const [letters, ...facts] = result!.split(' ')
    let at = 0
    for (const run of runs)
      for (const delivery of run.deliveries) {
        const letter = letters![at++]
        if (letter === 'n') fresh.add(delivery)
        else if (letter === 'o') reused.push(delivery)
        else if (letter !== 'a') throw mismatch(run.stream, delivery)
      }
    return facts
  }
  const runs = runsOf(deliveries, ({ message }) => streamOf(registration, message.partition))
  const [transactionId, instance, inherited] = await record(runs, inheritedSqlOf(registration, runs))
  const separate = runsOf(reused, ({ message, logEpoch = 0 }) =>
    epochStreamOf(streamOf(registration, message.partition), group, logEpoch),
  )
  if (separate.length > 0) await record(separate)
  if (inherited !== undefined)
    for (const [i, delivery] of runs.flatMap((run) => run.deliveries).entries())
      if (inherited[i] === '1') fresh.delete(delivery)
  return { transactionId: transactionId!, instance: instance!, fresh, runs: [...runs, ...separate] }
}

/** Returns an expression with a digit for each delivery, which is 1 if a replaced group has applied it. */
function inheritedSqlOf({ clusterId, predecessors }: Registration, runs: readonly Run[]): string | undefined {
  if (predecessors.length === 0) return undefined
  const parts = runs.map(({ deliveries }) => {
    const { message, logEpoch } = deliveries[0]!
    // Without a log epoch, a row could belong to another message with the same offset.
    if (logEpoch === undefined) return `repeat('0', ${deliveries.length})`
    const streams = predecessors.map(({ id, group }) => {
      const stream = hashOf(`${clusterId}/${id}/${message.partition}`)
      return { group, streams: [stream, epochStreamOf(stream, group, logEpoch)] }
    })
    return appliedBySql(streams, { from: message.offset, count: deliveries.length, logEpoch })
  })
  return `array_to_string(ARRAY[${parts.join()}], '')`
}

/** Identifies a consumer. A topic or group that is created again has another one. */
export function consumerKeyOf({ clusterId, identity }: Registration): string {
  return `${clusterId}/${identity.consumer_id}`
}

/** Identifies a consumer's partition, as `sluice.inbox_stream` does. */
export function streamOf(registration: Registration, partition: string): bigint {
  return hashOf(`${consumerKeyOf(registration)}/${partition}`)
}

/** Returns the stream for the messages of a log epoch whose offsets other messages have used. */
export function epochStreamOf(stream: bigint, group: string, logEpoch: number): bigint {
  return stream ^ hashOf(`${group}/${logEpoch}`)
}

function hashOf(text: string): bigint {
  return createHash('sha256').update(text).digest().readBigUInt64BE() >> 2n
}

/** Every worker claims in this order, so the claims of overlapping batches cannot deadlock. */
function inClaimOrder({ message: a }: Delivery, { message: b }: Delivery): number {
  return a.partition === b.partition ? a.offset - b.offset : a.partition < b.partition ? -1 : 1
}

function runsOf(deliveries: readonly Delivery[], streamFor: (first: Delivery) => bigint): readonly Run[] {
  const runs: Run[] = []
  for (const delivery of deliveries.toSorted(inClaimOrder)) {
    const { message, logEpoch } = delivery
    const last = runs.at(-1)?.deliveries.at(-1)
    if (
      last?.message.partition === message.partition &&
      last.message.offset + 1 === message.offset &&
      last.logEpoch === logEpoch
    )
      runs.at(-1)!.deliveries.push(delivery)
    else runs.push({ stream: streamFor(delivery), deliveries: [delivery] })
  }
  return runs
}

function callOf({ stream, deliveries }: Run, { registration, group }: Claimant): string {
  const { message: first, logEpoch = 'NULL' } = deliveries[0]!
  const names = `${sqlText(group)}, ${sqlText(first.partition)}`
  const timestamps = deliveries.map(({ message }) => message.timestamp).join()
  const owner = `${sqlText(consumerKeyOf(registration))}, ${sqlText(registration.lineage)}`
  return `sluice.inbox_claim_range(${stream}, ${first.offset}, ${logEpoch}, '{${timestamps}}', ${names}, ${owner})`
}

function mismatch(stream: bigint, { message: { offset, partition }, logEpoch }: Delivery): SluiceError {
  const rows = `stream IN (${stream}, ${~stream})${logEpoch !== undefined ? ' AND log_epoch IS NULL' : ''}`
  return new SluiceError(
    'INBOX_MISMATCH',
    `The inbox has applied a different message at offset ${offset} of ${partition}, so the cluster was probably restored from a backup. ` +
      `If so, stop the group's workers and run: DELETE FROM sluice.inbox WHERE ${rows} AND lower(offsets) >= ${offset}; ` +
      `UPDATE sluice.inbox SET offsets = offsets * '[0,${offset})' WHERE ${rows}`,
    { retriable: false, outcome: 'no' },
  )
}
