import { unreachable } from '@sluice/foundation'
import type { FirstCursorOperation, ReturnOperation } from './cursor-operation.js'
import { IndexedCursor } from './indexed-cursor.js'
import type { CursorGrant, CursorRow } from './rows.js'

/**
 * How many grants of one consumer are remembered in one partition, to answer a repeated request alike. The leader
 * remembers more of them for a while, which come back with an operation of their own.
 */
const REMEMBERED_GRANTS_MAX = 64

/** The position of a consumer that was given nothing yet, or was forgotten. */
export function blankCursor(consumerId: number): CursorRow {
  return { consumerId, cursor: 0, grants: [] }
}

export function isBlank({ cursor, grants }: CursorRow): boolean {
  return cursor === 0 && grants.length === 0
}

export interface CursorOutcome {
  readonly row: CursorRow
  readonly changed: boolean
  /** What the request was given, or gave back: [from, to). */
  readonly from: number
  readonly to: number
  /** Messages that were deleted before the consumer read them, and that this request stepped over. */
  readonly skipped: number
  /** The oldest delivery, which is remembered no more since this one is. */
  readonly forgotten?: CursorGrant
}

/** The next unread messages of a consumer. */
export interface Unread {
  /** Where the consumer is: before `from` when unread messages were deleted. */
  readonly position: number
  /** The first that can be given. */
  readonly from: number
  /** One grant does not go beyond it. */
  readonly until: number
  /** Unread messages before `from`, which were deleted. */
  readonly skipped: number
}

/** What an earlier request with this id was given, and has. */
export function grantOf(row: CursorRow | undefined, requestId: string): CursorGrant | undefined {
  if (row === undefined || (row instanceof IndexedCursor && !row.mayHave(requestId))) return undefined
  // Ids of one process differ at their ends, and nearly every call looks for one that is not here.
  const end = requestId.charCodeAt(requestId.length - 1)
  for (const grant of row.grants) {
    const { requestId: id } = grant
    if (id.charCodeAt(id.length - 1) === end && id === requestId && grant.released !== true) return grant
  }
  return undefined
}

function hasReleased(row: CursorRow | undefined): boolean {
  if (row === undefined || row instanceof IndexedCursor) return false
  for (const grant of row.grants) if (grant.released === true) return true
  return false
}

/**
 * Where the consumer goes on: at the first released messages, else at the cursor, over what was deleted.
 * Who has never moved is at offset 0.
 */
export function unreadOf(row: CursorRow | undefined, logStart: number): Unread {
  const cursor = row?.cursor ?? 0
  if (!hasReleased(row))
    return {
      position: cursor,
      from: Math.max(cursor, logStart),
      until: Number.POSITIVE_INFINITY,
      skipped: Math.max(logStart - cursor, 0),
    }
  const position = firstReleased(row, 0)?.from ?? cursor
  const released = firstReleased(row, logStart)
  const from = Math.max(released?.from ?? cursor, logStart)
  let skipped = Math.max(logStart - cursor, 0)
  for (const grant of row?.grants ?? [])
    if (grant.released === true) skipped += Math.max(Math.min(grant.to, logStart) - grant.from, 0)
  return { position, from, until: released?.to ?? Number.POSITIVE_INFINITY, skipped }
}

/** How many messages before `end` the consumer has not been given, those that came back included. */
export function countUnread(
  row: CursorRow | undefined,
  { logStart, end }: { readonly logStart: number; readonly end: number },
): number {
  let count = Math.max(end - Math.max(row?.cursor ?? 0, logStart), 0)
  for (const grant of row?.grants ?? [])
    if (grant.released === true) count += Math.max(grant.to - Math.max(grant.from, logStart), 0)
  return count
}

/**
 * Changes what one consumer was given. A request that is repeated gets what it got and moves nothing.
 * A grant that does not start at the next unread message gets nothing: somebody moved it in between.
 */
export function moveCursor(row: CursorRow, operation: CursorMove, logStart: number): CursorOutcome {
  const earlier = grantOf(row, operation.requestId)
  switch (operation.kind) {
    case 'grant':
      return earlier === undefined ? give(row, operation, logStart) : unchanged(row, earlier)
    case 'set':
      return earlier === undefined ? set(row, operation) : unchanged(row, earlier)
    case 'hold':
      return earlier === undefined ? nothing(row, row.cursor) : hold(row, earlier, operation.holder)
    case 'release':
      return earlier === undefined ? nothing(row, row.cursor) : release(row, earlier, operation)
    case 'return':
      return takeBack(row, operation)
    default:
      return unreachable(operation)
  }
}

type CursorMove = FirstCursorOperation | ReturnOperation
type Operation<K extends CursorMove['kind']> = Extract<CursorMove, { kind: K }>

function give(row: CursorRow, operation: Operation<'grant'>, logStart: number): CursorOutcome {
  const { requestId, from, to, holder } = operation
  const { from: start, until, skipped } = unreadOf(row, logStart)
  if (from !== start || to > until) return nothing(row, from)
  const given = skipped === 0 ? { requestId, from, to, holder } : { requestId, from, to, holder, skipped }
  if (!hasReleased(row)) {
    const forgotten = row.grants.length < REMEMBERED_GRANTS_MAX ? undefined : row.grants[0]
    return delivered(IndexedCursor.of(row).advance(given, forgotten === undefined ? 0 : 1), given, forgotten)
  }
  const cursor = until === Number.POSITIVE_INFINITY ? to : row.cursor
  const { grants, forgotten } = remember(withoutGiven(row.grants, to), given)
  return delivered({ consumerId: row.consumerId, cursor, grants }, given, forgotten)
}

function delivered(row: CursorRow, given: Given, forgotten: CursorGrant | undefined): CursorOutcome {
  if (forgotten === undefined) return changed(row, given)
  const { from, to, skipped = 0 } = given
  return { row, changed: true, from, to, skipped, forgotten }
}

/** What is released goes from the front: it is given now, or was deleted. */
function withoutGiven(grants: readonly CursorGrant[], to: number): readonly CursorGrant[] {
  return grants.flatMap((grant) => {
    if (grant.released !== true || grant.from >= to) return [grant]
    return grant.to > to ? [{ ...grant, from: to }] : []
  })
}

function set(row: CursorRow, { requestId, offset, forwardOnly }: Operation<'set'>): CursorOutcome {
  const target = forwardOnly ? Math.max(row.cursor, offset) : offset
  const given = { requestId, from: target, to: target }
  // A seek says where to go on. An acknowledgement is done with what is before it. Neither is undone by a
  // release that comes late.
  const kept = row.grants.flatMap((grant) => {
    if (forwardOnly && grant.from >= offset) return [grant]
    if (grant.released !== true) return [withoutHolder(grant)]
    return forwardOnly && grant.to > offset ? [{ ...grant, from: offset }] : []
  })
  return changed({ ...row, cursor: target, grants: remember(kept, given).grants }, given)
}

function hold(row: CursorRow, held: CursorGrant, holder: number): CursorOutcome {
  // An earlier try that comes late is told the same, and does not have it.
  if (held.holder === undefined || holder <= held.holder) return unchanged(row, held)
  const grants = row.grants.map((grant) => (grant === held ? { ...held, holder } : grant))
  return changed({ ...row, grants }, held)
}

/** Whether the call that releases something is the one that has it. */
export function isHeldBy(held: number | undefined, { holder, orEarlier }: Operation<'release'>): boolean {
  return held === holder || (orEarlier && held !== undefined && held < holder)
}

function release(row: CursorRow, held: CursorGrant, operation: Operation<'release'>): CursorOutcome {
  if (!isHeldBy(held.holder, operation) || operation.from >= held.to) return nothing(row, held.to)
  const isPart = operation.from > held.from
  // With the messages goes the news of those that were deleted before them.
  const from = isPart ? operation.from : held.from - (held.skipped ?? 0)
  const kept = row.grants.flatMap((grant) => {
    if (grant !== held) return [grant]
    return isPart ? [{ ...held, to: from }] : []
  })
  const given = { from, to: held.to }
  return giveBack({ ...row, grants: kept }, held.requestId, given)
}

/** The consumer may have been moved since: what it is to read anyway is not given back once more. */
function takeBack(row: CursorRow, { requestId, from, to }: Operation<'return'>): CursorOutcome {
  const isUnread = row.grants.some((one) => one.released === true && one.from < to && from < one.to)
  if (to > row.cursor || isUnread) return nothing(row, row.cursor)
  return giveBack(row, requestId, { from, to })
}

/** The messages are unread again: at the cursor when they are the last ones, else ahead of it. */
function giveBack(row: CursorRow, requestId: string, given: Given): CursorOutcome {
  const { from, to } = given
  if (to === row.cursor) return changed(joined({ ...row, cursor: from }), given)
  return changed({ ...row, grants: [...row.grants, { requestId, from, to, released: true }] }, given)
}

/** Released messages that end where the cursor is are before it no more. */
function joined(row: CursorRow): CursorRow {
  let { cursor } = row
  let grants = row.grants
  for (;;) {
    const last = grants.find((grant) => grant.released === true && grant.to === cursor)
    if (last === undefined) return { ...row, cursor, grants }
    cursor = last.from
    grants = grants.filter((grant) => grant !== last)
  }
}

/** The first that are not all deleted. */
function firstReleased(row: CursorRow | undefined, logStart: number): CursorGrant | undefined {
  let first: CursorGrant | undefined
  for (const grant of row?.grants ?? [])
    if (grant.released === true && grant.to > logStart && (first === undefined || grant.from < first.from))
      first = grant
  return first
}

function remember(
  grants: readonly CursorGrant[],
  given: CursorGrant,
): { readonly grants: readonly CursorGrant[]; readonly forgotten: CursorGrant | undefined } {
  let held = 0
  for (const grant of grants) if (grant.released !== true) held++
  const remembered = grants.slice()
  const [forgotten] =
    held < REMEMBERED_GRANTS_MAX
      ? []
      : remembered.splice(
          remembered.findIndex((grant) => grant.released !== true),
          1,
        )
  remembered.push(given)
  return { grants: remembered, forgotten }
}

function withoutHolder({ requestId, from, to, skipped }: CursorGrant): CursorGrant {
  return { requestId, from, to, ...(skipped === undefined ? {} : { skipped }) }
}

type Given = Pick<CursorGrant, 'from' | 'to' | 'skipped'>

function changed(row: CursorRow, { from, to, skipped = 0 }: Given): CursorOutcome {
  return { row, changed: true, from, to, skipped }
}

function unchanged(row: CursorRow, { from, to, skipped = 0 }: Given): CursorOutcome {
  return { row, changed: false, from, to, skipped }
}

function nothing(row: CursorRow, at: number): CursorOutcome {
  return unchanged(row, { from: at, to: at })
}
