import { Task } from '@sluice/foundation'
import { DELETE_RECORDS, ErrorCode, LIST_OFFSETS, OFFSET_FOR_LEADER_EPOCH } from '@sluice/kafka-protocol'
import type { TimedOffset } from '@sluice/persistence'
import { readableEnd } from '../../delivery/reading/partition-reader.js'
import type { PartitionLeader, PartitionReplica } from '../../replica/partition-replica.js'
import { handle, type Handler, type RequestContext } from '../handler.js'
import type { Verb } from '../kafka-access.js'
import { attempt, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { isolationOf } from './isolation.js'
import { ReadErrors } from './read-errors.js'
import { TimeSearch } from './time-search.js'
import { topicLookup } from './topic-lookup.js'

/** The special timestamps of a ListOffsets request. */
const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const AT_ONCE = 64
/** What one partition counts towards a slice. Most of the work of confirming its leader happens outside the task. */
const BARRIER_STEPS = 32
/** A request starts no more work after this time, so that it has a response before the client's timeout of 30 seconds. */
const WORK_MS = 20_000

interface Parts extends KafkaParts {
  readonly errors: ReadErrors
}

interface Indexed {
  readonly partitionIndex: number
}

interface TopicOf<Partition> {
  readonly name: string
  readonly partitions: readonly Partition[]
}

/** What a request does with each partition that this broker leads. */
interface Operation<Wanted, Result> {
  readonly verb: Verb
  /** If true, a repeated partition is rejected. Otherwise its last entry wins. */
  readonly rejectsRepeats?: boolean
  readonly run: (leader: PartitionLeader, wanted: Wanted, mustStop: () => boolean) => Result | Promise<Result>
}

export function offsetHandlers(kafka: KafkaParts): readonly Handler[] {
  const parts = { ...kafka, errors: new ReadErrors(kafka) }
  const search = new TimeSearch(parts)
  return [
    handle(LIST_OFFSETS, async (request, context) => ({
      topics: await atLeaders(parts, request.topics, context, {
        verb: 'describe',
        rejectsRepeats: true,
        run: async ({ replica }, { timestamp }, mustStop) => {
          // A search by time reveals the timestamps of messages.
          if (timestamp !== LATEST && timestamp !== EARLIEST)
            context.access.check('consume', replica.info.topic)
          const end = readableEnd(replica, isolationOf(request))
          const found = await find(search, replica, { timestamp, end }, mustStop)
          if (found === undefined)
            return { offset: -1, timestamp: -1, oldStyleOffsets: [end], leaderEpoch: -1 }
          return { ...found, oldStyleOffsets: [found.offset], leaderEpoch: replica.term }
        },
      }),
    })),
    handle(OFFSET_FOR_LEADER_EPOCH, async (request, context) => {
      const wanted = request.topics.map(({ topic, partitions }) => ({
        name: topic,
        partitions: partitions.map(({ partition, leaderEpoch }) => ({
          partitionIndex: partition,
          leaderEpoch,
        })),
      }))
      const topics = await atLeaders(parts, wanted, context, {
        verb: 'describe',
        run: ({ replica }, { leaderEpoch }) => endOfEpoch(replica, leaderEpoch),
      })
      return {
        topics: topics.map(({ name, partitions }) => ({
          topic: name,
          partitions: partitions.map((one) => ({ partition: one.partitionIndex, ...one })),
        })),
      }
    }),
    handle(DELETE_RECORDS, async (request, context) => {
      const topics = await atLeaders(parts, request.topics, context, {
        verb: 'admin',
        run: (leader, { offset }) => attempt(() => deleteRecords(parts, leader, offset, context)),
      })
      return {
        topics: topics.map(({ name, partitions }) => ({
          name,
          partitions: partitions.map((one) => ({ lowWatermark: -1, ...one })),
        })),
      }
    }),
  ]
}

/**
 * Runs an operation on each wanted partition, once its replica has confirmed that it is still the leader. A repeated
 * partition counts once, so the number of this broker's partitions bounds the work.
 */
async function atLeaders<Wanted extends Indexed, Result extends object>(
  { topics, clock, errors }: Parts,
  request: readonly TopicOf<Wanted>[],
  { access, signal, tenant }: RequestContext,
  { verb, run, rejectsRepeats = false }: Operation<Wanted, Result>,
): Promise<readonly TopicOf<Indexed & (Result | { readonly errorCode: ErrorCode })>[]> {
  const deadline = clock.monotonic() + WORK_MS
  const mustStop = (): boolean => signal.aborted || clock.monotonic() > deadline
  const lookUp = topicLookup(topics, access, verb)
  const task = new Task('Kafka offsets', { owner: tenant })
  const steps: (() => Promise<void>)[] = []
  const results = await task.map(merged(request, rejectsRepeats), async ([name, entries]) => {
    const topic = await lookUp(name)
    const partitions = Array.from(entries, ([partitionIndex, wanted]) => {
      if (typeof topic === 'number') return { partitionIndex, errorCode: topic }
      if (wanted === 'repeated') return { partitionIndex, errorCode: ErrorCode.INVALID_REQUEST }
      if (topic.partitions[partitionIndex] === undefined)
        return { partitionIndex, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION }
      // The client retries a partition whose step has not run.
      const result: Indexed & { errorCode: ErrorCode } = {
        partitionIndex,
        errorCode: ErrorCode.LEADER_NOT_AVAILABLE,
      }
      steps.push(async () => {
        try {
          const leader = topics.leaderOf(topic, partitionIndex)
          await leader.barrier()
          Object.assign(result, { errorCode: ErrorCode.NONE }, await run(leader, wanted, mustStop))
        } catch (error) {
          result.errorCode = errors.codeOf(error)
        }
      })
      return result
    })
    return { name, partitions }
  })
  for (let at = 0; at < steps.length; at += AT_ONCE) {
    const some = steps.slice(at, at + AT_ONCE)
    if (task.isDue(some.length * BARRIER_STEPS)) await task.yield()
    if (mustStop()) break
    await Promise.all(some.map((step) => step()))
  }
  return results
}

function merged<Wanted extends Indexed>(
  request: readonly TopicOf<Wanted>[],
  rejectsRepeats: boolean,
): ReadonlyMap<string, ReadonlyMap<number, Wanted | 'repeated'>> {
  const topics = new Map<string, Map<number, Wanted | 'repeated'>>()
  for (const { name, partitions } of request) {
    const entries = topics.get(name) ?? new Map<number, Wanted | 'repeated'>()
    topics.set(name, entries)
    for (const one of partitions)
      entries.set(one.partitionIndex, rejectsRepeats && entries.has(one.partitionIndex) ? 'repeated' : one)
  }
  return topics
}

/** As in Kafka, a search by time may find an aborted message, and finds nothing if its result is not before `end`. */
async function find(
  search: TimeSearch,
  replica: PartitionReplica,
  { timestamp, end }: { readonly timestamp: number; readonly end: number },
  mustStop: () => boolean,
): Promise<TimedOffset | undefined> {
  if (timestamp === LATEST) return { offset: end, timestamp: -1 }
  if (timestamp === EARLIEST) return { offset: replica.logStart, timestamp: -1 }
  if (timestamp < 0 && timestamp !== MAX_TIMESTAMP)
    throw new KafkaError(
      ErrorCode.UNSUPPORTED_VERSION,
      `The special timestamp ${timestamp} is not supported.`,
    )
  const found = await (timestamp === MAX_TIMESTAMP
    ? search.highest(replica, mustStop)
    : search.first(replica, Math.min(timestamp, Number.MAX_SAFE_INTEGER), mustStop))
  return found !== undefined && found.offset < end ? found : undefined
}

/**
 * Clients see only replicated messages, so nothing that they have read is ever truncated. An epoch that the partition has
 * not reached is from another log, such as a deleted topic's, and −1 makes the consumer reset its position.
 */
function endOfEpoch(
  { term, nextOffset }: PartitionReplica,
  leaderEpoch: number,
): { readonly leaderEpoch: number; readonly endOffset: number } {
  return leaderEpoch > term ? { leaderEpoch: -1, endOffset: -1 } : { leaderEpoch, endOffset: nextOffset }
}

/** Deletes the messages before an offset, where −1 stands for the last stable offset. It rejects a later offset. */
async function deleteRecords(
  { topics, clock }: KafkaParts,
  leader: PartitionLeader,
  offset: number,
  { access }: RequestContext,
): Promise<{ readonly lowWatermark: number }> {
  const { replica } = leader
  const logStart = offset === LATEST ? replica.stableOffset : offset
  const { topic, name } = replica.info
  if (logStart < 0 || logStart > replica.nextOffset)
    throw new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, `Partition ${name} has no offset ${offset}.`)
  if (logStart > replica.stableOffset)
    throw new KafkaError(
      ErrorCode.OFFSET_OUT_OF_RANGE,
      `Partition ${name} has an open transaction at offset ${replica.stableOffset}. Retry when it has ended.`,
    )
  if (topics.named(topic)?.trimmed === false)
    await topics.propose({ kind: 'alter-topic', at: clock.now(), topic, trimmed: true, by: access.name })
  await leader.trim(logStart)
  return { lowWatermark: Math.max(logStart, replica.logStart) }
}
