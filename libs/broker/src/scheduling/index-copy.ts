import type { RpcResponse } from '@sluice/contracts'
import {
  BrokerError,
  decodeRecords,
  encodeRecordBatch,
  type ScheduledKey,
  type ScheduleEntry,
  scheduleEntryOf,
  scheduleRecord,
  topicOfScheduleLog,
} from '@sluice/domain'
import { asBuffer, Task, toError } from '@sluice/foundation'
import { isLeaving, type PartitionInfo } from '@sluice/metadata'
import { ScheduleChanges } from '@sluice/partition'
import type { ScheduleIndexState } from '@sluice/persistence'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { ScheduleIndex } from './schedule-index.js'
import type { SchedulingParts } from './scheduling-parts.js'

const PAGE_MESSAGES_MAX = 1000

type Response = RpcResponse<'SCHEDULE_INDEX_READ'>
type Page = NonNullable<Response['page']>

/** The first page also has the messages of the newest round. */
export async function readIndexPage(
  index: ScheduleIndex,
  parts: SchedulingParts,
  from: ScheduledKey | undefined,
): Promise<Response> {
  const task = new Task('schedule index copy')
  try {
    if (task.isDue(PAGE_MESSAGES_MAX)) await task.yield()
    const { entries, ...page } = await index.upToDate((state) => {
      if (state === undefined)
        throw new BrokerError('OVERLOADED', 'a replica is still replaying its schedule log; retry')
      return readEntries(state, parts, from)
    })
    const batches = []
    for (const entry of entries) {
      if (task.isDue()) await task.yield()
      batches.push(asBuffer(encodeRecordBatch({ records: [scheduleRecord(entry, 0)] })).toString('base64'))
    }
    return { page: { ...page, batches } }
  } catch (error) {
    if (error instanceof BrokerError && error.code === 'MESSAGES_DAMAGED') return {}
    throw error
  }
}

async function readEntries(
  state: ScheduleIndexState,
  { messages }: SchedulingParts,
  from: ScheduledKey | undefined,
): Promise<Omit<Page, 'batches'> & { readonly entries: readonly ScheduleEntry[] }> {
  const { round, indexedTo, leaderEpoch } = state
  const publishing =
    from === undefined && round !== undefined ? await messages.withKeys(state, round.keys) : []
  const until = Number.MAX_SAFE_INTEGER
  const waiting = await messages.waiting(state, { from: from ?? [0, 0], until, countMax: PAGE_MESSAGES_MAX })
  const entries: ScheduleEntry[] = round === undefined ? [] : [{ kind: 'round', round }]
  for (const message of [...publishing, ...waiting])
    entries.push({ kind: 'add', message, sequence: message.sequence })
  const last = waiting.at(-1)
  const next: ScheduledKey | undefined = last && [last.dueAt, last.sequence + 1]
  // A busy log would never return an empty page to a later request.
  const later = next && (await messages.waiting(state, { from: next, until, countMax: 1 }))
  return { indexedTo, leaderEpoch, entries, next: later?.length === 1 ? next : undefined }
}

/**
 * Replaces an index that needs lost entries with another replica's. Returns false if every replica needs them.
 * @throws if a replica may have an intact index, but cannot send it
 */
export async function copyIntactIndex(
  { replica: { info }, index }: { readonly replica: PartitionReplica; readonly index: ScheduleIndex },
  parts: SchedulingParts,
): Promise<boolean> {
  let failure: { readonly broker: number; readonly cause: Error } | undefined
  for (const broker of info.replicas)
    try {
      const read = (from?: ScheduledKey): Promise<Response> =>
        parts.readPeerIndex(broker, { groupId: info.groupId, from })
      const { page } = await read()
      if (page === undefined) continue
      await index.replace(() => storePages(parts, info, page, read))
      return true
    } catch (error) {
      const known = parts.metadata().broker(broker)
      if (known === undefined || !isLeaving(known)) failure = { broker, cause: toError(error) }
    }
  if (failure === undefined) return false
  throw new BrokerError(
    'STORAGE_FAILED',
    `could not copy the index of ${info.name} from broker ${failure.broker}: ${failure.cause.message}`,
    { cause: failure.cause },
  )
}

/**
 * Stores the index as of the first page, so the messages that producers add meanwhile are indexed from the log. It stays at
 * offset 0 until it is complete, so an interrupted copy is discarded.
 */
async function storePages(
  { indexes }: SchedulingParts,
  { groupId, topic }: PartitionInfo,
  first: Page,
  read: (from: ScheduledKey) => Promise<Response>,
): Promise<void> {
  const task = new Task('schedule index copy')
  let state = await indexes.create(groupId, topicOfScheduleLog(topic)!, 0)
  for (let page: Page | undefined = first; ; page = (await read(page.next)).page) {
    const changes = new ScheduleChanges(undefined)
    for (const batch of page?.batches ?? []) {
      // No round waits for the lock meanwhile, because the index that it needs is missing.
      if (task.isDue()) await task.yield()
      const record = decodeRecords(Buffer.from(batch, 'base64'))[0]!
      const entry = scheduleEntryOf(record)
      if (entry.kind === 'round') changes.round = entry.round
      else if (entry.kind === 'add' && entry.sequence! < first.indexedTo) changes.apply(entry, record.offset)
    }
    if (page === undefined || (page !== first && changes.round?.token !== state.round?.token))
      throw new BrokerError('OVERLOADED', 'the index changed during the copy; retry')
    state = await indexes.apply(state, changes, page.next === undefined ? first : state)
    if (page.next === undefined) return
  }
}
