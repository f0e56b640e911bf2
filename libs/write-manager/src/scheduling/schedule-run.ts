import { type ClusterClient, topicNotFound } from '@sluice/broker-client'
import type { ScheduledIdRequest } from '@sluice/contracts'
import {
  BrokerError,
  encodeRecordBatch,
  parsePartitionName,
  dueRecord,
  type ScheduledMessage,
  withAppendTime,
  withDedupEntries,
  withOutcome,
} from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { indexOfId } from '../produce/partition-hash.js'

interface RunRequest extends ScheduledIdRequest {
  /** The schedule's next tick, if the schedule exists. */
  readonly tick: ScheduledMessage | undefined
  /** The idempotency key. */
  readonly id: string
  readonly now: number
}

interface Run {
  readonly partition: string
  readonly offset: number
  readonly timestamp: number
  readonly skipped: boolean
}

type Cluster = Pick<ClusterClient, 'metadata' | 'partitions'>

const TIME = { timeoutMs: 10_000 }
const RECORD_TIME = { timeoutMs: 4000 }

/** Appends an extra tick directly to the topic. @throws BrokerError TOPIC_NOT_FOUND, SCHEDULE_NOT_FOUND */
export async function runSchedule(
  cluster: Cluster,
  { topic, scheduleId, tick, id, now }: RunRequest,
): Promise<Run> {
  const { state } = cluster.metadata
  const info = state.topic(topic)
  if (info === undefined) throw topicNotFound(topic, 'topic')
  const partitions = info.partitions.slice(0, info.keyPartitions)
  // The schedule may have been changed or deleted since an earlier attempt.
  const earlier = (await Promise.all(partitions.map((one) => findRun(cluster, one, id)))).find(Boolean)
  if (earlier !== undefined) return earlier
  if (tick === undefined) throw scheduleNotFound({ topic, scheduleId })
  const number = tick.details.partition ?? indexOfId(id, partitions.length) + 1
  const partition = partitions[number - 1]!
  const idOf = (group: string): number | undefined => state.consumerOfGroup(topic, group)?.id
  const { keyHash, hold, ...record } = dueRecord({ ...tick, dueAt: now }, { now, idOf })
  const records = withAppendTime(
    withDedupEntries([record], [{ id, at: now, first: 0, count: 1, keyHash, hold }]),
  )
  const response = await cluster.partitions.produce(partition.groupId, encodeRecordBatch({ records }), TIME)
  if (!('repeated' in response)) {
    const { baseOffset, logAppendTime = now } = response
    return { partition: partition.name, offset: baseOffset, timestamp: logAppendTime, skipped: false }
  }
  const known = response.repeated.get(0)
  invariant(known?.kind === 'stored', 'the idempotency key of a run is never fenced')
  const own = await findRun(cluster, partition, id)
  return own ?? { partition: partition.name, offset: known.baseOffset, timestamp: known.at, skipped: true }
}

/** Makes an extra run the schedule's last run. The run is published, so a failure here must not fail its request. */
export async function recordRun(
  { metadata: { state }, partitions }: Cluster,
  topic: string,
  { name, details }: ScheduledMessage,
  { partition, offset, timestamp }: Run,
): Promise<void> {
  const log = state.scheduleLog(topic)
  if (log === undefined) return
  const run = { partition: parsePartitionName(partition)!.number, offset, timestamp }
  try {
    await partitions.recordRun(
      log.groupId,
      { name: name!, createdAt: details.progress?.createdAt, run },
      RECORD_TIME,
    )
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error
  }
}

export function scheduleNotFound({ topic, scheduleId }: ScheduledIdRequest): BrokerError {
  return new BrokerError('SCHEDULE_NOT_FOUND', `topic ${topic} has no schedule with the id ${scheduleId}`, {
    field: 'schedule_id',
    outcome: 'no',
  })
}

async function findRun(
  { partitions }: Cluster,
  { groupId, name }: PartitionInfo,
  id: string,
): Promise<Run | undefined> {
  const [known] = await partitions.findIdempotencyKeys(groupId, [id], TIME).catch((error: unknown) => {
    throw withOutcome(error, 'unknown')
  })
  return known?.kind === 'stored'
    ? { partition: name, offset: known.baseOffset, timestamp: known.at, skipped: false }
    : undefined
}
