import { isError } from './failure.js'

export type Result = PromiseSettledResult<unknown>

/** The placeholder for each message's result if a batch handler's return value cannot be matched to its messages. */
export const UNMATCHED = Symbol('unmatched')

/**
 * Calls a batch handler and returns one result for each message; it never throws. The handler reports per message by returning
 * an array of promises, of errors, or from `Promise.allSettled`. Any other return value means that all succeeded.
 */
export async function resultsOf<Item>(
  handler: (messages: Item[]) => unknown,
  messages: readonly Item[],
): Promise<readonly Result[]> {
  try {
    // The handler receives a copy, so that it cannot confuse the results by sorting or emptying its array.
    const given = [...messages]
    const returned = await handler(given)
    const isReordered = (): boolean =>
      given.length === messages.length && given.some((message, i) => message !== messages[i])
    if (!Array.isArray(returned) || !returned.some(isReport)) {
      if (Array.isArray(returned) && returned.length === messages.length && !isReordered())
        return Array.from(returned, success)
      const shared = success(returned === undefined ? undefined : UNMATCHED)
      return messages.map(() => shared)
    }
    const results = await Promise.all(Array.from(returned, resultOf))
    if (results.length !== messages.length)
      throw new TypeError(
        `A batch handler returned ${results.length} results for ${messages.length} messages.`,
      )
    if (isReordered())
      throw new TypeError('A batch handler that returns results must not reorder its array. Sort a copy.')
    return results
  } catch (reason) {
    return messages.map(() => ({ status: 'rejected', reason }))
  }
}

function success(value: unknown): Result {
  return { status: 'fulfilled', value }
}

function isReport(entry: unknown): boolean {
  return (
    isError(entry) ||
    isSettled(entry) ||
    typeof (entry as { then?: unknown } | undefined)?.then === 'function'
  )
}

/**
 * Recognises a result of `Promise.allSettled`. A `status` is not enough: a handler may return database rows that have
 * one.
 */
function isSettled(entry: unknown): entry is Result {
  if (typeof entry !== 'object' || entry === null || !('status' in entry)) return false
  return entry.status === 'rejected' ? 'reason' in entry : entry.status === 'fulfilled' && 'value' in entry
}

async function resultOf(entry: unknown): Promise<Result> {
  try {
    const value: unknown = await entry
    if (isError(value)) return { status: 'rejected', reason: value }
    if (!isSettled(value)) return success(value)
    // A fulfilled result with further fields is the handler's own data. A rejected one counts as a failure even with further
    // fields, because an ack cannot be undone.
    return value.status === 'fulfilled' && Object.keys(value).length > 2 ? success(value) : value
  } catch (reason) {
    return { status: 'rejected', reason }
  }
}
