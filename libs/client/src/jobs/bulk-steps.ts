import type { Reply } from '../requests/request.js'
import { shown } from '../shown.js'
import type { BulkJobsOptions } from './bulk-options.js'
import type { JobRequests } from './job-requests.js'

export interface Steps<Counts> {
  readonly start: Counts
  readonly send: (topic: JobRequests, step: Step) => Promise<Reply>
  readonly add: (sums: Counts, reply: Reply) => Counts
}

interface Step {
  readonly after: string | undefined
  readonly limit: number | undefined
}

/** The part of an operation that is left. */
interface Rest {
  /** The unfinished topics, each with the cluster's cursor once it has begun. */
  readonly topics: readonly { readonly name: string; readonly after?: string | undefined }[]
  /** The limit of the first of them, which is the same in all of its requests. */
  readonly topicLimit?: number | undefined
}

/**
 * Sends the requests of a bulk operation until every topic has finished. The topics begin together, because the first
 * request decides which jobs the operation covers. With a limit, they take turns in the given order instead.
 */
export async function runSteps<Counts>(
  topics: readonly JobRequests[],
  { cursor, limit, signal, onProgress }: BulkJobsOptions<string, Counts>,
  { start, send, add }: Steps<Counts>,
): Promise<Counts> {
  const byName = new Map(topics.map((requests) => [requests.topic, requests]))
  let rest = restOf(topics, cursor ?? undefined, limit ?? undefined)
  let sums = start
  while (rest.topics.length > 0) {
    signal?.throwIfAborted()
    const { topicLimit } = rest
    const running = topicLimit === undefined ? rest.topics : rest.topics.slice(0, 1)
    const replies = await allEnded(
      running.map(({ name, after }) => send(byName.get(name)!, { after, limit: topicLimit })),
    )
    sums = replies.reduce(add, sums)
    rest = advanced(rest, replies)
    await onProgress?.({ ...sums, cursor: cursorOf(topics, rest) })
  }
  return sums
}

/** Like `Promise.all`, but no request is in flight any more when it rejects. */
export async function allEnded<Value>(sent: readonly Promise<Value>[]): Promise<Value[]> {
  await Promise.allSettled(sent)
  return Promise.all(sent)
}

function advanced(rest: Rest, replies: readonly Reply[]): Rest {
  const topics = rest.topics.flatMap((topic, index) => {
    if (index >= replies.length) return topic
    const after = replies[index]!['next'] as string | undefined
    return after === undefined ? [] : { name: topic.name, after }
  })
  // The counts cannot tell what is left of the limit, because they omit the jobs of a lost response.
  const topicLimit = (replies[0]!['limit_left'] as number | undefined) ?? rest.topicLimit
  return { topics: topicLimit === 0 ? [] : topics, topicLimit }
}

/** The cursor of a single topic is the cluster's own, so it also works over HTTP and in the CLI. */
function cursorOf(topics: readonly JobRequests[], rest: Rest): string | undefined {
  if (rest.topics.length === 0 || topics.length === 1) return rest.topics[0]?.after
  return Buffer.from(JSON.stringify(rest)).toString('base64url')
}

/** @throws TypeError */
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
