import type { sendSourceBatch } from '@sluice/broker-client'
import type { RecordRunCall } from '@sluice/contracts'
import { BrokerError, decodeRecords, type RecordData, type SourceRecord } from '@sluice/domain'
import { asBuffer } from '@sluice/foundation'
import { type PartitionInfo, topicRulesOf } from '@sluice/metadata'
import type { SchedulingParts } from './scheduling-parts.js'

/** The schedule of each tick in a round. */
type Ticks = ReadonlyMap<SourceRecord, Omit<RecordRunCall, 'run'>>

type SentBatch = Awaited<ReturnType<typeof sendSourceBatch<SourceRecord>>>
type StoredRecord = ReturnType<typeof decodeRecords>[number]

const READ_TIMEOUT_MS = 2000
const READ_BYTES_MAX = 4 * 1024 * 1024

/** Returns the positions of the ticks that a partition has stored from a round. */
export async function runsOf(
  { client, metadata }: SchedulingParts,
  partition: PartitionInfo,
  { sent, response }: SentBatch,
  ticks: Ticks,
): Promise<readonly RecordRunCall[]> {
  const topic = metadata().topic(partition.topic)
  if (response === undefined || topic === undefined || !sent.some((record) => ticks.has(record))) return []
  const { baseOffset, duplicate, logAppendTime } = response
  // The response to a resent batch tells neither its append time, nor which ticks were skipped the first time.
  const mayLackTicks = sent.length > 1 && sent.some(({ hold }) => hold?.isTick === true)
  const stored =
    duplicate && (mayLackTicks || topicRulesOf(topic).hasLogAppendTime)
      ? await readBack(client, partition, baseOffset, sent.length)
      : undefined
  return sent.flatMap((record, i) => {
    const schedule = ticks.get(record)
    if (schedule === undefined) return []
    const position =
      stored === undefined
        ? { offset: baseOffset + i, timestamp: logAppendTime ?? record.timestamp }
        : stored.find((one) => isCopyOf(record, one))
    if (position === undefined) return []
    const { offset, timestamp } = position
    return { ...schedule, run: { partition: partition.number, offset, timestamp } }
  })
}

/** A batch that is deleted or unreadable must not stop the rounds, so its schedules keep their previous run. */
async function readBack(
  client: SchedulingParts['client'],
  { groupId }: PartitionInfo,
  offset: number,
  messagesMax: number,
): Promise<readonly StoredRecord[]> {
  try {
    const request = { offset, messagesMax, bytesMax: READ_BYTES_MAX }
    const { batches } = await client.read(groupId, request, { timeoutMs: READ_TIMEOUT_MS })
    return batches.flatMap((batch) => decodeRecords(batch))
  } catch (error) {
    if (error instanceof BrokerError) return []
    throw error
  }
}

/** A tick's headers include its schedule and its time. */
function isCopyOf(tick: RecordData, stored: RecordData): boolean {
  return (
    isSame(tick.value, stored.value) &&
    tick.headers.every(({ key, value }) =>
      stored.headers.some((header) => header.key === key && isSame(header.value, value)),
    )
  )
}

function isSame(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : asBuffer(a).equals(b)
}
