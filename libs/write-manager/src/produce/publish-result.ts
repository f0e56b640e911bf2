import { BrokerError, type Durability } from '@sluice/domain'
import { endedWithin, messageOf, nextTurn, processLocal, TurnBudget } from '@sluice/foundation'
import type { PartWrite, PublishContext, StoredPart } from './part.js'
import { type Published, publishedOf } from './published.js'

export interface PublishResult {
  /** In request order. */
  readonly messages: readonly Published[]
  /** The weakest durability among the messages. */
  readonly durability: Durability
}

const RANGES_SHOWN_MAX = 20
const LARGE_MESSAGES_MIN = 2000
/** Counts messages. A large response is built in one turn of the event loop, and encoded in another. */
const responses = processLocal(() => new TurnBudget(LARGE_MESSAGES_MIN))

/** Waits for a request's writes, and describes each message. */
export function respond(context: PublishContext, writes: readonly PartWrite[]): Promise<PublishResult> {
  const { messages, partialAfterMs } = context.request
  if (messages.length > 1 || partialAfterMs !== undefined) return respondToBatch(context, writes)
  const { part, stored } = writes[0]!
  return stored.then((one) => ({
    messages: [publishedOf(context, part, one, 0)],
    durability: one.durability,
  }))
}

async function respondToBatch(context: PublishContext, writes: readonly PartWrite[]): Promise<PublishResult> {
  const { messages, partialAfterMs } = context.request
  const results =
    partialAfterMs === undefined ? await allStored(writes) : await storedWithin(writes, partialAfterMs)
  const isLarge = messages.length >= LARGE_MESSAGES_MIN
  if (isLarge) await nextTurn().then(() => responses().spend(messages.length))
  const published = new Array<Published>(messages.length)
  for (const [i, { part }] of writes.entries()) {
    const stored = results[i]
    part.indexes.forEach((index, k) => {
      published[index] =
        stored === undefined
          ? { partition: part.partition.name, pending: true }
          : publishedOf(context, part, stored, k)
    })
  }
  if (isLarge) await responses().spend(messages.length)
  const isOnLeaderOnly = results.some((stored) => stored?.durability === 'leader')
  return { messages: published, durability: isOnLeaderOnly ? 'leader' : 'quorum' }
}

/** Returns the parts that are stored within `waitMs`. All others are missing, including those that have failed. */
async function storedWithin(
  writes: readonly PartWrite[],
  waitMs: number,
): Promise<readonly (StoredPart | undefined)[]> {
  const results: (StoredPart | undefined)[] = []
  await endedWithin(
    writes.map(async ({ stored }, i) => (results[i] = await stored)),
    waitMs,
  )
  return results
}

async function allStored(writes: readonly PartWrite[]): Promise<readonly StoredPart[]> {
  const outcomes = await Promise.allSettled(writes.map(({ stored }) => stored))
  if (outcomes.every((outcome) => outcome.status === 'fulfilled')) return outcomes.map(({ value }) => value)
  throw partialFailure(writes, outcomes)
}

/** Builds the error for a partly failed request. It lists which messages are stored, are not stored, and may be stored. */
function partialFailure(
  writes: readonly PartWrite[],
  outcomes: readonly PromiseSettledResult<StoredPart>[],
): unknown {
  const errors = outcomes.flatMap((outcome): unknown[] =>
    outcome.status === 'rejected' ? [outcome.reason] : [],
  )
  const cause = errors.find(mayBeStored) ?? errors[0]
  if (!(cause instanceof BrokerError)) return cause
  let count = 0
  let certainCount = 0
  const fates = outcomes.map((outcome, i) => {
    const { indexes, partition } = writes[i]!.part
    const which = `messages[${rangesText(indexes)}]`
    count += indexes.length
    if (outcome.status === 'rejected')
      return `${which} ${mayBeStored(outcome.reason) ? 'may be' : 'not'} stored in ${partition.name}: ${messageOf(outcome.reason)}`
    const stored = outcome.value
    // Messages that only the leader has may still be lost.
    if (stored.durability === 'quorum') certainCount += indexes.length
    const by = stored.durability === 'leader' ? ' (on the leader only)' : ''
    return `${which} stored in ${stored.partition.name}${by} from offset ${stored.baseOffset}`
  })
  const { code, component, field } = cause
  const outcome = errors.length < writes.length || mayBeStored(cause) ? 'unknown' : 'no'
  const message = `${certainCount} of ${count} messages are certainly stored; ${fates.join('; ')}`
  return new BrokerError(code, message, { component, field, outcome, cause })
}

function mayBeStored(error: unknown): boolean {
  return !(error instanceof BrokerError) || error.outcome === 'unknown'
}

/** Formats the indexes of messages in a request as ranges, such as `0-4,7`, and truncates a long list. */
function rangesText(indexes: readonly number[]): string {
  const ranges: string[] = []
  for (let i = 0; i < indexes.length;) {
    let end = i
    while (end + 1 < indexes.length && indexes[end + 1] === indexes[end]! + 1) end++
    ranges.push(end === i ? String(indexes[i]) : `${indexes[i]!}-${indexes[end]!}`)
    i = end + 1
  }
  return ranges.length > RANGES_SHOWN_MAX
    ? `${ranges.slice(0, RANGES_SHOWN_MAX).join(',')},…`
    : ranges.join(',')
}
