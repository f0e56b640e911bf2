import type { PartitionClient } from '@sluice/broker-client'
import { formatJobId, parseJobId, type ProduceRequest } from '@sluice/contracts'
import {
  BrokerError,
  decodeRecords,
  type GroupId,
  labelOf,
  positionOfTicket,
  type ScheduledKey,
  type ScheduledMessage,
  scheduleEntryOf,
  scheduleLogOf,
  ticketOf,
  userIdOfName,
  withOutcome,
} from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { Published } from '../published.js'
import type { Lookups } from './key-lookup.js'

export interface LogReads extends Omit<Lookups, 'client'> {
  readonly client: Pick<PartitionClient, 'read' | 'listScheduled'>
}

const READ = { bytesMax: 256 * 1024, messagesMax: 1000 }
/** Bounds the lookup of first ids, which a publish can do without. */
const FIRST_IDS = { timeoutMs: 1000, indexReadsMax: 16 }
const INDEX_READS_AT_ONCE = 200

/**
 * Gives delayed duplicates without a dedup key the due times and job ids of their originals. The schedule log remembers
 * only the offset of an id, and a retry may have computed another due time.
 * @throws BrokerError with outcome `unknown` if a read fails
 */
export async function withOriginalDelays(
  messages: readonly Published[],
  request: ProduceRequest,
  state: MetadataState,
  reads: LogReads,
): Promise<readonly Published[]> {
  const { topic } = request
  const offsets = messages.map((message, i) =>
    request.messages[i]!.dedupKey === undefined ? originalKeyOf(message, topic, state)?.[1] : undefined,
  )
  const wanted = new Set(offsets.flatMap((offset) => offset ?? []).sort((a, b) => a - b))
  const [log] = state.partitionsOf(scheduleLogOf(topic))
  if (wanted.size === 0 || log === undefined) return messages
  const originals = await readOriginals(log.groupId, topic, wanted, reads).catch((error: unknown) => {
    throw unreadable(error)
  })
  return messages.map((message, i) => originals.get(offsets[i] ?? -1) ?? message)
}

/**
 * Gives the duplicates of moved jobs the first ids of those jobs. A dedup key records only the current position. An id
 * with that position also finds the job, so a failed lookup does not fail the publish. But if the log has several ticket
 * bases, only the original says which one its id needs.
 * @throws BrokerError with outcome `unknown` if a read of such a log fails
 */
export async function withFirstIds(
  messages: readonly Published[],
  { topic, messages: inputs }: ProduceRequest,
  state: MetadataState,
  reads: LogReads,
): Promise<readonly Published[]> {
  const [log] = state.partitionsOf(scheduleLogOf(topic))
  if (log === undefined) return messages
  const keys = messages.map((message, i) =>
    inputs[i]!.dedupKey === undefined ? undefined : originalKeyOf(message, topic, state),
  )
  const wanted = new Map(keys.flatMap((key) => (key === undefined ? [] : [[key[1], key] as const])))
  const offsets = new Set([...wanted.keys()].sort((a, b) => a - b))
  const isRequired = state.ticketBases(topic).length > 1
  const { timeoutMs, indexReadsMax } = isRequired ? { ...reads, indexReadsMax: Infinity } : FIRST_IDS
  try {
    const originals = new Map(await readOriginals(log.groupId, topic, offsets, { ...reads, timeoutMs }))
    const cleaned = [...wanted.values()]
      .filter(([, offset]) => !originals.has(offset))
      .slice(0, indexReadsMax)
    while (cleaned.length > 0) {
      const pages = cleaned.splice(0, INDEX_READS_AT_ONCE).map((from) => {
        const query = { kind: 'waiting', from, countMax: 1, lookup: { omitsValue: true } } as const
        return reads.client.listScheduled(log.groupId, query, { timeoutMs })
      })
      for (const one of (await Promise.all(pages)).flatMap((page) => page.messages))
        originals.set(one.sequence, duplicateOf(one, topic))
    }
    return messages.map((message, i) => {
      const original = originals.get(keys[i]?.[1] ?? -1)
      return original === undefined ? message : { ...message, ...original }
    })
  } catch (error) {
    if (isRequired) throw unreadable(error)
    if (error instanceof BrokerError) return messages
    throw error
  }
}

function duplicateOf(original: ScheduledMessage & { readonly sequence: number }, topic: string): Published {
  return {
    deliver_at: original.dueAt,
    schedule_id: userIdOfName(original.name),
    job_id: formatJobId({ kind: 'key', key: labelOf(original), ticket: ticketOf(original) }, topic),
    duplicate: true,
  }
}

function unreadable(error: unknown): unknown {
  return withOutcome(
    error,
    'unknown',
    'the messages are stored, but the original of a duplicate cannot be read: ',
  )
}

function originalKeyOf(message: Published, topic: string, state: MetadataState): ScheduledKey | undefined {
  if (message.duplicate !== true || !('deliver_at' in message) || message.job_id === undefined)
    return undefined
  const id = parseJobId(message.job_id, topic)
  return id.kind === 'key' ? positionOfTicket(id.ticket ?? '', state.ticketBases(topic))?.key : undefined
}

/** Omits the entries that log cleaning has deleted. @param offsets in ascending order */
async function readOriginals(
  groupId: GroupId,
  topic: string,
  offsets: ReadonlySet<number>,
  { client, clock, timeoutMs }: LogReads,
): Promise<ReadonlyMap<number, Published>> {
  const found = new Map<number, Published>()
  const deadline = clock.monotonic() + timeoutMs
  const end = Math.max(...offsets) + 1
  let readTo = 0
  for (const offset of offsets) {
    if (offset < readTo) continue
    const leftMs = Math.ceil(deadline - clock.monotonic())
    if (leftMs <= 0) throw new BrokerError('TIMEOUT', `the lookup took more than ${timeoutMs} ms`)
    const range = { ...READ, offset, messagesMax: Math.min(end - offset, READ.messagesMax) }
    const { batches } = await client.read(groupId, range, { timeoutMs: leftMs })
    for (const record of batches.flatMap((batch) => decodeRecords(batch))) {
      readTo = record.offset + 1
      const entry = offsets.has(record.offset) ? scheduleEntryOf(record) : undefined
      if (entry?.kind !== 'add') continue
      found.set(record.offset, duplicateOf({ ...entry.message, sequence: record.offset }, topic))
    }
  }
  return found
}
