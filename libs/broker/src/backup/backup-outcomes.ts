import type { OutcomePlace, RpcResponse } from '@sluice/contracts'
import type { OutcomeSequence } from '@sluice/domain'
import {
  type ConsumerLeases,
  decodeOutcomes,
  encodeOutcomes,
  isInWindow,
  type LoggedOutcome,
  type MarkedRange,
  type PartitionSnapshot,
  withDiscardedJobs,
} from '@sluice/partition'
import type { RestoredOutcomes, Stores } from '@sluice/persistence'
import { OutcomeReads } from '../jobs/outcome-reads.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

/** A response ends at either limit. */
const RESPONSE = { bytesMax: 1024 * 1024, pagesMax: 64 } as const
/** The most pages of marks in one `BackupPage`. */
const MARK_PAGES_MAX = 8192

/** One line of JSON in a backup: a consumer's outcomes in [from, to), which were read after the consumer's state. */
interface BackupPage {
  readonly consumerId: number
  readonly from: number
  readonly to: number
  /** Both are from the consumer's `OutcomeLog` at the time of the read. */
  readonly removedTo: OutcomeSequence
  readonly knownFrom: number
  /** Present if the latest removals were discards: the log's `unmarkedTo`, and its marks of this range. */
  readonly discards?: { readonly unmarkedTo: OutcomeSequence; readonly marks: MarkedRange['marks'] }
  readonly text: string
}

export interface OutcomesCall {
  readonly place: OutcomePlace
  readonly end: number
}

export interface OutcomeSource {
  /** The consumers that have outcomes. */
  readonly consumerIds: readonly number[]
  /** Returns the first part of a range, or `undefined` if the consumer no longer has outcomes. */
  readonly page: (range: Pick<BackupPage, 'consumerId' | 'from' | 'to'>) => Promise<ReadPage | undefined>
}

interface ReadPage extends Pick<BackupPage, 'to' | 'removedTo' | 'knownFrom' | 'discards'> {
  readonly outcomes: readonly LoggedOutcome[]
}

/** @throws BrokerError NOT_LEADER, STORAGE_FAILED */
export async function readBackupOutcomes(
  replica: PartitionReplica,
  call: OutcomesCall,
): Promise<RpcResponse<'BACKUP_OUTCOMES'>> {
  return readOutcomePages(await outcomesOfLeader(replica), call)
}

export async function outcomesOfLeader(replica: PartitionReplica): Promise<OutcomeSource> {
  const leader = await replica.confirmedLeader()
  const { consumers } = replica
  return {
    consumerIds: [...consumers.ids()].filter(
      (id) => (consumers.leases(id).outcomeLog?.summary.next ?? 0) > 0,
    ),
    page: ({ consumerId, ...range }) =>
      new OutcomeReads(leader, consumerId).withLogged(
        range,
        ({ outcomes, next: to }, { outcomeLog: log }) => {
          if (log === undefined) return undefined
          const page = { to, outcomes, removedTo: log.summary.removedTo, knownFrom: log.knownFrom }
          return withDiscards(page, range.from, log)
        },
      ),
  }
}

/** Adds the marks that tell a restore which outcomes were discarded. The page ends early if they are too many. */
function withDiscards(
  page: ReadPage,
  from: number,
  log: NonNullable<ConsumerLeases['outcomeLog']>,
): ReadPage {
  const { unmarkedTo } = log
  if (unmarkedTo === page.removedTo) return page
  const marks = log.marks?.pages(from, page.to) ?? []
  const to = marks[MARK_PAGES_MAX]?.from ?? page.to
  return {
    ...page,
    to,
    outcomes: page.outcomes.filter(({ offset }) => offset < to),
    discards: { unmarkedTo, marks: marks.slice(0, MARK_PAGES_MAX) },
  }
}

export async function readOutcomePages(
  source: OutcomeSource,
  { place, end }: OutcomesCall,
): Promise<RpcResponse<'BACKUP_OUTCOMES'>> {
  const consumerIds = source.consumerIds.filter((id) => id >= place.consumerId).sort((a, b) => a - b)
  let lines = ''
  let pageCount = 0
  for (const consumerId of consumerIds)
    for (let from = consumerId === place.consumerId ? place.offset : 0; from < end;) {
      if (lines.length >= RESPONSE.bytesMax || pageCount++ === RESPONSE.pagesMax)
        return { head: { next: { consumerId, offset: from } }, bytes: Buffer.from(lines) }
      const read = await source.page({ consumerId, from, to: end })
      if (read === undefined) break
      const { outcomes, ...position } = read
      const page: BackupPage = { consumerId, from, ...position, text: encodeOutcomes(outcomes) }
      lines += `${JSON.stringify(page)}\n`
      from = page.to
    }
  return { head: {}, bytes: Buffer.from(lines) }
}

/**
 * Stages the outcomes of a backup, and returns the state to restore with them. A job whose outcome was removed during
 * the backup becomes `unknown`, because it would otherwise look like an ordinary ack. The marks identify the discarded
 * jobs. After any other removal, the ordinary acks around the job become `unknown` too.
 */
export async function stageBackupOutcomes(
  store: Stores['outcomes'],
  { groupId, state }: { readonly groupId: number; readonly state: PartitionSnapshot },
  lines: AsyncIterable<string> | undefined,
): Promise<{ readonly state: PartitionSnapshot; readonly outcomes: RestoredOutcomes }> {
  const logs = new Map(state.cursors.map(({ consumerId, outcomeLog }) => [consumerId, outcomeLog]))
  const progress = new Map<number, { readonly to: number; readonly unknownTo: number }>()
  const marks = new Map<number, MarkedRange[]>()
  let stagedCount = 0
  await store.unstage(groupId)
  for await (const line of lines ?? []) {
    const { consumerId, from, to, removedTo, knownFrom, discards, text } = JSON.parse(line) as BackupPage
    const log = logs.get(consumerId)
    if (log === undefined) continue
    const unknownTo = Math.max(
      progress.get(consumerId)?.unknownTo ?? 0,
      knownFrom,
      (discards?.unmarkedTo ?? removedTo) > log.next ? to : 0,
    )
    if (discards !== undefined && removedTo > log.next) {
      if (!marks.has(consumerId)) marks.set(consumerId, [])
      marks.get(consumerId)!.push({ from, to, marks: discards.marks })
    }
    progress.set(consumerId, { to, unknownTo })
    const outcomes = decodeOutcomes(text).filter((outcome) => isInWindow(outcome, log))
    if (outcomes.length > 0) await store.stage(stagedCount++, { groupId, consumerId, from, to }, outcomes)
  }
  const cursors = state.cursors.map((stored) => {
    const later = marks.get(stored.consumerId)
    const row = later === undefined ? stored : withDiscardedJobs(stored, later)
    const { completed = [], failed = [] } = row.outcomeLog?.segments ?? {}
    const end = Math.max(0, ...[...completed, ...failed].map(({ to }) => to))
    if (end === 0) return row
    const { to = 0, unknownTo = 0 } = progress.get(row.consumerId) ?? {}
    return { ...row, knownFrom: Math.max(row.knownFrom!, to < end ? end : Math.min(unknownTo, end)) }
  })
  return { state: { ...state, cursors }, outcomes: { kept: new Map(), stagedCount } }
}
