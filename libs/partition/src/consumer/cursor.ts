import { unreachable } from '@sluice/foundation'
import type { FirstCursorOperation, RequeueRangeOperation } from './cursor-operation.js'
import { IndexedCursor } from './indexed-cursor.js'
import type { CursorDelivery, CursorRow } from '../rows.js'

/**
 * The number of recent deliveries that each consumer remembers, so that a retried request gets the same messages. The
 * leader keeps older deliveries in memory for a while, so that it can still requeue them.
 */
export const REMEMBERED_DELIVERIES_MAX = 64

/** Per consumer and partition. */
export const PENDING_DELIVERIES_MAX = 4096

export function blankCursor(consumerId: number): CursorRow {
  return { consumerId, cursor: 0, grants: [] }
}

export function isBlank({ cursor, grants: deliveries, knownFrom }: CursorRow): boolean {
  return cursor === 0 && deliveries.length === 0 && knownFrom === undefined
}

export interface CursorOutcome {
  readonly row: CursorRow
  readonly changed: boolean
  /** The request received or requeued [from, to). */
  readonly from: number
  readonly to: number
  /** Messages that were deleted before the consumer read them. */
  readonly skipped: number
  /** The deliveries that were evicted, because they are neither recent nor pending. */
  readonly forgotten?: readonly CursorDelivery[]
}

export interface Unread {
  /**
   * The offset of the consumer's first unread message. It is lower than `from` if retention has deleted that message.
   */
  readonly position: number
  readonly from: number
  /** The end of a requeued range, or else infinity. */
  readonly until: number
  /** Number of unread messages before `from` that were deleted. */
  readonly skipped: number
}

export function deliveryOf(row: CursorRow | undefined, requestId: string): CursorDelivery | undefined {
  if (row === undefined || (row instanceof IndexedCursor && !row.mayHave(requestId))) return undefined
  // Compares the last character first: ids from one process differ at the end, and nearly every lookup is a miss.
  const end = requestId.charCodeAt(requestId.length - 1)
  for (const delivery of row.grants) {
    const { requestId: id } = delivery
    if (id.charCodeAt(id.length - 1) === end && id === requestId && delivery.released !== true)
      return delivery
  }
  return undefined
}

/** Returns the deliveries whose responses are not confirmed as sent, oldest first. */
export function pendingOf(row: CursorRow | undefined): readonly CursorDelivery[] {
  return row?.grants.filter(isPending) ?? []
}

export function hasPending(row: CursorRow | undefined): boolean {
  return row?.grants.findLast(isPending) !== undefined
}

function isPending({ pending }: CursorDelivery): boolean {
  return pending === true
}

function hasRequeued(row: CursorRow | undefined): boolean {
  if (row === undefined || row instanceof IndexedCursor) return false
  for (const delivery of row.grants) if (delivery.released === true) return true
  return false
}

/**
 * Returns the consumer's next unread messages. Requeued messages come first, and deleted ones are skipped. A consumer
 * without a row is at offset 0.
 */
export function unreadOf(row: CursorRow | undefined, logStart: number): Unread {
  const cursor = row?.cursor ?? 0
  if (!hasRequeued(row))
    return {
      position: cursor,
      from: Math.max(cursor, logStart),
      until: Number.POSITIVE_INFINITY,
      skipped: Math.max(logStart - cursor, 0),
    }
  const position = firstRequeued(row, 0)?.from ?? cursor
  const requeued = firstRequeued(row, logStart)
  const from = Math.max(requeued?.from ?? cursor, logStart)
  let skipped = Math.max(logStart - cursor, 0)
  for (const delivery of row?.grants ?? [])
    if (delivery.released === true) skipped += Math.max(Math.min(delivery.to, logStart) - delivery.from, 0)
  return { position, from, until: requeued?.to ?? Number.POSITIVE_INFINITY, skipped }
}

/** Counts the messages before `end` that are still to be delivered, including requeued ones. */
export function countUnread(
  row: CursorRow | undefined,
  { logStart, end }: { readonly logStart: number; readonly end: number },
): number {
  let count = Math.max(end - Math.max(row?.cursor ?? 0, logStart), 0)
  for (const delivery of row?.grants ?? [])
    if (delivery.released === true) count += Math.max(delivery.to - Math.max(delivery.from, logStart), 0)
  return count
}

/**
 * Applies an operation to a consumer's cursor. A retried request gets its earlier result. A `deliver` that does not
 * start at the next unread message delivers nothing, because another request has moved the cursor since the range was
 * chosen.
 */
export function moveCursor(row: CursorRow, operation: CursorMove, logStart: number): CursorOutcome {
  if (operation.kind === 'confirm') return confirm(row, operation)
  const earlier = deliveryOf(row, operation.requestId)
  switch (operation.kind) {
    case 'deliver':
      return earlier === undefined ? deliver(row, operation, logStart) : unchanged(row, earlier)
    case 'set':
      return earlier === undefined ? set(row, operation) : unchanged(row, earlier)
    case 'hold':
      return earlier === undefined ? nothing(row, row.cursor) : hold(row, earlier, operation.attempt)
    case 'requeue':
      return earlier === undefined ? nothing(row, row.cursor) : requeue(row, earlier, operation)
    case 'requeue-range':
      return requeueRange(row, operation)
    default:
      return unreachable(operation)
  }
}

type CursorMove = FirstCursorOperation | RequeueRangeOperation
type Operation<K extends CursorMove['kind']> = Extract<CursorMove, { kind: K }>

function deliver(row: CursorRow, operation: Operation<'deliver'>, logStart: number): CursorOutcome {
  const { requestId, from, to, attempt: holder } = operation
  const { from: start, until, skipped } = unreadOf(row, logStart)
  if (from !== start || to > until) return nothing(row, from)
  const plain: CursorDelivery =
    operation.isPending === true
      ? { requestId, from, to, holder, pending: true }
      : { requestId, from, to, holder }
  const range = skipped === 0 ? plain : { ...plain, skipped }
  if (!hasRequeued(row)) {
    // Only this delivery ceases to be recent, and all older ones are pending.
    const place = row.grants.length - REMEMBERED_DELIVERIES_MAX
    const oldest = place < 0 ? undefined : row.grants[place]
    return oldest === undefined || isPending(oldest)
      ? changed(IndexedCursor.of(row).advance(range), range)
      : evicted(IndexedCursor.of(row).advance(range, place), range, [oldest])
  }
  const cursor = until === Number.POSITIVE_INFINITY ? to : row.cursor
  const { grants: deliveries, forgotten } = evictOld([...trimRequeued(row.grants, to), range])
  return evicted({ consumerId: row.consumerId, cursor, grants: deliveries }, range, forgotten)
}

function confirm(row: CursorRow, { offsets }: Operation<'confirm'>): CursorOutcome {
  const sent = new Set(offsets)
  const { grants: deliveries, forgotten } = evictOld(
    row.grants.map((delivery) =>
      isPending(delivery) && sent.has(delivery.from) ? confirmed(delivery) : delivery,
    ),
  )
  return evicted({ ...row, grants: deliveries }, { from: row.cursor, to: row.cursor }, forgotten)
}

function confirmed({ requestId, from, to, holder, skipped }: CursorDelivery): CursorDelivery {
  const delivery = { requestId, from, to, holder: holder! }
  return skipped === undefined ? delivery : { ...delivery, skipped }
}

function evicted(row: CursorRow, range: OffsetRange, forgotten: readonly CursorDelivery[]): CursorOutcome {
  if (forgotten.length === 0) return changed(row, range)
  const { from, to, skipped = 0 } = range
  return { row, changed: true, from, to, skipped, forgotten }
}

/** Removes the offsets before `to` from the requeued ranges, because they are now delivered or deleted. */
function trimRequeued(deliveries: readonly CursorDelivery[], to: number): readonly CursorDelivery[] {
  return deliveries.flatMap((delivery) => {
    if (delivery.released !== true || delivery.from >= to) return [delivery]
    return delivery.to > to ? [{ ...delivery, from: to }] : []
  })
}

function set(row: CursorRow, { requestId, offset, forwardOnly }: Operation<'set'>): CursorOutcome {
  const target = forwardOnly ? Math.max(row.cursor, offset) : offset
  const range = { requestId, from: target, to: target }
  // A seek discards all requeued ranges, and an acknowledgement those before its offset. The affected deliveries lose
  // their attempt number and cease to be pending, so that a late requeue cannot undo either operation.
  const kept = row.grants.flatMap((delivery) => {
    if (forwardOnly && delivery.from >= offset) return [delivery]
    if (delivery.released !== true) return [withoutAttempt(delivery)]
    return forwardOnly && delivery.to > offset ? [{ ...delivery, from: offset }] : []
  })
  return changed({ ...row, cursor: target, grants: evictOld([...kept, range]).grants }, range)
}

function hold(row: CursorRow, held: CursorDelivery, attempt: number): CursorOutcome {
  // A delayed earlier attempt gets the same result, but does not take over the delivery.
  if (held.holder === undefined || attempt <= held.holder) return unchanged(row, held)
  const deliveries = row.grants.map((delivery) =>
    delivery === held ? { ...held, holder: attempt } : delivery,
  )
  return changed({ ...row, grants: deliveries }, held)
}

/** True if the operation may requeue the messages that were delivered to the request's attempt number `held`. */
export function isHeldBy(held: number | undefined, { attempt, orEarlier }: Operation<'requeue'>): boolean {
  return held === attempt || (orEarlier && held !== undefined && held < attempt)
}

function requeue(row: CursorRow, held: CursorDelivery, operation: Operation<'requeue'>): CursorOutcome {
  if (!isHeldBy(held.holder, operation) || operation.from >= held.to) return nothing(row, held.to)
  const isPart = operation.from > held.from
  // The range includes the deleted messages that the delivery skipped, so that they are reported again.
  const from = isPart ? operation.from : held.from - (held.skipped ?? 0)
  const kept = row.grants.flatMap((delivery) => {
    if (delivery !== held) return [delivery]
    return isPart ? [{ ...held, to: from }] : []
  })
  const range = { from, to: held.to }
  return markRequeued({ ...row, grants: kept }, held.requestId, range)
}

/**
 * Requeues a range of messages. It does nothing if any of them already counts as unread, for example after a seek to an
 * earlier offset.
 */
function requeueRange(row: CursorRow, { requestId, from, to }: Operation<'requeue-range'>): CursorOutcome {
  const isUnread = row.grants.some((one) => one.released === true && one.from < to && from < one.to)
  if (to > row.cursor || isUnread) return nothing(row, row.cursor)
  return markRequeued(row, requestId, { from, to })
}

/** Moves the cursor back if these are the last messages delivered, and otherwise records a requeued range. */
function markRequeued(row: CursorRow, requestId: string, range: OffsetRange): CursorOutcome {
  const { from, to } = range
  if (to === row.cursor) return changed(joined({ ...row, cursor: from }), range)
  return changed({ ...row, grants: [...row.grants, { requestId, from, to, released: true }] }, range)
}

/** Moves the cursor back over the requeued ranges that directly precede it. */
function joined(row: CursorRow): CursorRow {
  let { cursor } = row
  let deliveries = row.grants
  for (;;) {
    const last = deliveries.find((delivery) => delivery.released === true && delivery.to === cursor)
    if (last === undefined) return { ...row, cursor, grants: deliveries }
    cursor = last.from
    deliveries = deliveries.filter((delivery) => delivery !== last)
  }
}

function firstRequeued(row: CursorRow | undefined, logStart: number): CursorDelivery | undefined {
  let first: CursorDelivery | undefined
  for (const delivery of row?.grants ?? [])
    if (
      delivery.released === true &&
      delivery.to > logStart &&
      (first === undefined || delivery.from < first.from)
    )
      first = delivery
  return first
}

/** Evicts the deliveries that are neither recent nor pending. */
function evictOld(deliveries: readonly CursorDelivery[]): {
  readonly grants: readonly CursorDelivery[]
  readonly forgotten: readonly CursorDelivery[]
} {
  let oldCount = -REMEMBERED_DELIVERIES_MAX
  for (const delivery of deliveries) if (delivery.released !== true) oldCount++
  const grants: CursorDelivery[] = []
  const forgotten: CursorDelivery[] = []
  for (const delivery of deliveries) {
    const isOld = delivery.released !== true && oldCount-- > 0
    if (isOld && !isPending(delivery)) forgotten.push(delivery)
    else grants.push(delivery)
  }
  return { grants, forgotten }
}

function withoutAttempt({ requestId, from, to, skipped }: CursorDelivery): CursorDelivery {
  return { requestId, from, to, ...(skipped === undefined ? {} : { skipped }) }
}

type OffsetRange = Pick<CursorDelivery, 'from' | 'to' | 'skipped'>

function changed(row: CursorRow, { from, to, skipped = 0 }: OffsetRange): CursorOutcome {
  return { row, changed: true, from, to, skipped }
}

function unchanged(row: CursorRow, { from, to, skipped = 0 }: OffsetRange): CursorOutcome {
  return { row, changed: false, from, to, skipped }
}

function nothing(row: CursorRow, at: number): CursorOutcome {
  return unchanged(row, { from: at, to: at })
}
