import { Task } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { RequestContext } from '../handler.js'
import { attempt, type Failure } from '../kafka-errors.js'
import type { KafkaTopics } from '../kafka-topics.js'

export const TOPIC_CHANGES = 'Kafka topic changes'
/** Kafka has the same limit. */
const NEW_PARTITIONS_MAX = 10_000
const TOO_MANY: Failure = {
  errorCode: ErrorCode.POLICY_VIOLATION,
  errorMessage: `A request can create at most ${NEW_PARTITIONS_MAX} partitions. Split it.`,
}
const REPEATED: Failure = {
  errorCode: ErrorCode.INVALID_REQUEST,
  errorMessage: 'The request names this topic twice.',
}

interface Changes<Item, Result> {
  readonly items: readonly Item[]
  readonly growthOf: (item: Item) => number
  readonly change: (item: Item) => Promise<Result> | Failure
}

/** Creates or grows one topic after the other. As in Kafka, a topic that a request names twice is rejected. */
export async function growTopics<Item extends { readonly name: string }, Result extends object>(
  topics: KafkaTopics,
  { access, tenant }: RequestContext,
  { items, growthOf, change }: Changes<Item, Result>,
): Promise<readonly ((Result | Failure) & { readonly name: string })[]> {
  const run = await startChanges(topics)
  const task = new Task(TOPIC_CHANGES, { owner: tenant })
  const isRepeated = new Map<string, boolean>()
  let growth = 0
  await task.map(items, (item) => {
    const isKnown = isRepeated.has(item.name)
    isRepeated.set(item.name, isKnown)
    if (!isKnown && access.allows('admin', item.name)) growth += Math.max(growthOf(item), 0)
  })
  return task.map(items, async (item) => {
    const { name } = item
    if (isRepeated.get(name) === true) return { name, ...REPEATED }
    return { name, ...(growth > NEW_PARTITIONS_MAX ? TOO_MANY : await run(() => change(item))) }
  })
}

/**
 * Refreshes the metadata once for a whole request, and returns a function that runs each of its changes. After a timeout,
 * the remaining changes fail at once, because each would wait for seconds.
 */
export async function startChanges(
  topics: KafkaTopics,
): Promise<<Result extends object>(change: () => Promise<Result> | Failure) => Promise<Result | Failure>> {
  let timeout = await attempt(() => topics.refresh().then(() => undefined))
  return async <Result extends object>(change: () => Promise<Result> | Failure) => {
    if (timeout !== undefined) return timeout
    const result = await attempt<Result | Failure>(change)
    if ('errorCode' in result && result.errorCode === ErrorCode.REQUEST_TIMED_OUT) timeout = result
    return result
  }
}
