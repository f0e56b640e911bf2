import type { Reply } from '../requests/request.js'
import { shown } from '../shown.js'
import { type BulkProgress, SluiceError } from '../sluice-error.js'
import type { BulkJobsOptions } from './bulk-options.js'
import type { JobRequests } from './job-requests.js'

export interface Steps<Counts> {
  readonly start: Counts
  readonly send: (topic: JobRequests, step: Step) => Promise<Reply>
  readonly add: (sums: Counts, reply: Reply, topic: JobRequests) => Counts
  /** Tells whether a topic's first request may have changed a job. */
  readonly isChange: (reply: Reply) => boolean
}

interface Step {
  readonly after: string | undefined
  readonly limit: number | undefined
  readonly cutoff_at: number | undefined
}

/** The part of an operation that is left. */
interface Rest {
  /** The unfinished topics, each with the cluster's cursor once it has begun. */
  readonly topics: readonly { readonly name: string; readonly after?: string | undefined }[]
  /** The job limit of the first unfinished topic, which is the same in all requests for that topic. */
  readonly topicLimit?: number | undefined
  /** The cutoff time of a selection by age. The first response fixes it for all topics. */
  readonly cutoffAt?: number | undefined
}

/**
 * Sends the requests of a bulk operation until every topic has finished. The topics begin together, because a topic's
 * first request decides which of its jobs the operation covers. With a limit, they run one after another in the given
 * order instead. With `olderThanMs`, the first topic begins alone, until a response has fixed the cutoff.
 */
export async function runSteps<Counts>(
  topics: readonly JobRequests[],
  { cursor, limit, olderThanMs, signal, onProgress, dryRun }: BulkJobsOptions<string, Counts>,
  { start, send, add, isChange }: Steps<Counts>,
): Promise<Counts> {
  const byName = new Map(topics.map((requests) => [requests.topic, requests]))
  let rest = restOf(topics, cursor ?? undefined, limit ?? undefined)
  let sums = start
  let mayHaveChanged = false
  try {
    while (rest.topics.length > 0) {
      signal?.throwIfAborted()
      const { topicLimit, cutoffAt } = rest
      const needsCutoff = olderThanMs !== undefined && cutoffAt === undefined
      const running = topicLimit === undefined && !needsCutoff ? rest.topics : rest.topics.slice(0, 1)
      const results = await Promise.allSettled(
        running.map(({ name, after }) =>
          send(byName.get(name)!, { after, limit: topicLimit, cutoff_at: cutoffAt }),
        ),
      )
      const replies = results.map(progressOf)
      // A request with a cursor may have changed jobs even if it counts none, because it can end in the middle of a page,
      // whose jobs a later request counts.
      mayHaveChanged ||= results.some((result, index) =>
        result.status === 'fulfilled'
          ? running[index]!.after !== undefined || isChange(result.value)
          : result.reason instanceof SluiceError && result.reason.outcome === 'unknown',
      )
      for (const [index, reply] of replies.entries())
        if (reply !== undefined) sums = add(sums, reply, byName.get(running[index]!.name)!)
      rest = advanced(rest, replies)
      for (const result of results) if (result.status === 'rejected') throw result.reason
      await onProgress?.({ ...sums, cursor: cursorOf(topics, rest) })
    }
  } catch (error) {
    if (!mayHaveChanged || dryRun === true || error === signal?.reason) throw error
    throw withProgress(error, { ...sums, cursor: cursorOf(topics, rest) })
  }
  return sums
}

/**
 * Returns the error for a bulk operation that may have changed jobs before a request failed: a copy with `progress`,
 * and the outcome `unknown`. An error other than a `SluiceError` is returned unchanged.
 */
function withProgress(cause: unknown, progress: BulkProgress): unknown {
  if (!(cause instanceof SluiceError)) return cause
  const { code, message, retriable, retryAfterMs, response } = cause
  return new SluiceError(code, message, {
    retriable,
    outcome: 'unknown',
    retryAfterMs,
    response,
    progress,
    cause,
  })
}

/**
 * Returns the response of a request. For a failed request, it returns the error's `progress`, which has the same fields
 * for the steps that were finished.
 */
function progressOf(result: PromiseSettledResult<Reply>): Reply | undefined {
  if (result.status === 'fulfilled') return result.value
  return result.reason instanceof SluiceError
    ? (result.reason.response['progress'] as Reply | undefined)
    : undefined
}

/** Like `Promise.all`, but it rejects only after every promise has settled, so that no request stays in flight. */
export async function allEnded<Value>(sent: readonly Promise<Value>[]): Promise<Value[]> {
  await Promise.allSettled(sent)
  return Promise.all(sent)
}

function advanced(rest: Rest, replies: readonly (Reply | undefined)[]): Rest {
  const topics = rest.topics.flatMap((topic, index) => {
    const reply = replies[index]
    if (reply === undefined) return topic
    const after = reply['next'] as string | undefined
    return after === undefined ? [] : { name: topic.name, after }
  })
  // The remaining limit comes from the cluster. The counts cannot tell it, because they omit the jobs of a lost response.
  const topicLimit = (replies[0]?.['limit_left'] as number | undefined) ?? rest.topicLimit
  const cutoffAt = rest.cutoffAt ?? (replies[0]?.['cutoff_at'] as number | undefined)
  return { topics: topicLimit === 0 ? [] : topics, topicLimit, cutoffAt }
}

/**
 * Returns the cursor that resumes the operation, or undefined if it has ended. For a single topic this is the cluster's
 * own cursor, so it also works over HTTP and in the CLI.
 */
function cursorOf(topics: readonly JobRequests[], rest: Rest): string | undefined {
  if (rest.topics.length === 0 || topics.length === 1) return rest.topics[0]?.after
  return Buffer.from(JSON.stringify(rest)).toString('base64url')
}

/**
 * Returns the part of the operation that a cursor has left, or the whole operation without a cursor.
 * @throws TypeError if the cursor is not from an operation with these topics and this limit
 */
function restOf(topics: readonly JobRequests[], cursor: string | undefined, limit: number | undefined): Rest {
  const names = topics.map(({ topic }) => topic)
  if (cursor === undefined || topics.length === 1)
    return { topics: names.map((name) => ({ name, after: cursor })), topicLimit: limit }
  const rest = parsed(cursor)
  const isOwn =
    Array.isArray(rest?.topics) &&
    rest.topics.length > 0 &&
    (rest.topics as Rest['topics']).every((topic) => names.includes((Object(topic) as typeof topic).name)) &&
    (limit === undefined ? rest.topicLimit === undefined : (rest.topicLimit ?? Infinity) <= limit)
  if (!isOwn)
    throw new TypeError(
      `The cursor ${shown(cursor)} is not from an operation with these topics and this limit.`,
    )
  return rest as Rest
}

function parsed(cursor: string): Partial<Rest> | undefined {
  try {
    return JSON.parse(Buffer.from(cursor, 'base64url').toString()) as Partial<Rest>
  } catch {
    return undefined
  }
}
