import { Connection } from '@platformatic/kafka'
import { fetchV12, produceV9 } from '@platformatic/kafka/apis'
import { messageOf } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { withBrokerMemory } from '../behind/broker-memory.js'
import type { MeasuredCluster } from '../bench/measured-cluster.js'
import { closedLoop } from '../closed-loop.js'
import { sampleMessage } from '../produce-scenario.js'
import { checkStored, checkSucceeded, createTopic } from './kafka-topic.js'

const REQUEST_LIMIT_MS = 60_000
const WAIT_MS = 500
const FETCH_BYTES = 1024 * 1024
const NONE = -1

interface Load {
  readonly count: number
  readonly seconds: number
}

interface LoadResult {
  /** The peak resident memory of the largest broker. */
  readonly brokerMb: number
  readonly published: number
  readonly delivered: number
}

/**
 * Opens connections to the leader of one partition. Half of them publish single messages without a pause, and the others
 * each consume all messages with long polls.
 * @throws Error if a request fails, for example because the load has cost the broker its leadership
 */
export async function loadConnections(
  cluster: MeasuredCluster,
  { count, seconds }: Load,
): Promise<LoadResult> {
  const topic = await createTopic(cluster)
  const [host, port] = topic.leader.split(':')
  const connections = Array.from(
    { length: count },
    () => new Connection('loadtest', { requestTimeout: REQUEST_LIMIT_MS }),
  )
  const messages = [{ topic: topic.name, partition: 0, value: Buffer.from(sampleMessage) }]
  const offsets = new Map<Connection, bigint>()
  let rejection: string | undefined
  let [published, delivered] = [0, 0]

  const publish = async (connection: Connection): Promise<void> => {
    await produceV9.api.async(connection, -1, REQUEST_LIMIT_MS, messages, {})
    published++
  }
  const consume = async (connection: Connection): Promise<void> => {
    let fetchOffset = offsets.get(connection) ?? 0n
    const position = { currentLeaderEpoch: NONE, lastFetchedEpoch: NONE, logStartOffset: -1n }
    const partitions = [{ ...position, partition: 0, fetchOffset, partitionMaxBytes: FETCH_BYTES }]
    const wanted = [{ topicId: topic.name, partitions }]
    const { responses } = await fetchV12.api.async(
      connection,
      WAIT_MS,
      1,
      FETCH_BYTES,
      0,
      0,
      NONE,
      wanted,
      [],
      '',
    )
    for (const { firstOffset, records } of responses[0]!.partitions[0]!.records ?? []) {
      if (firstOffset !== fetchOffset)
        throw new Error(`offset ${firstOffset} was delivered instead of ${fetchOffset}`)
      fetchOffset += BigInt(records.length)
      delivered += records.length
    }
    offsets.set(connection, fetchOffset)
  }
  /** Ends a connection's loop after a response with an error code. The library's own message omits the codes. */
  const noteRejection = (error: unknown): false => {
    if (!(error instanceof AggregateError)) throw error
    rejection ??= `${error.message}: ${error.errors.map(messageOf).join(' ')}`
    return false
  }

  try {
    for (const connection of connections) await connection.connect(host!, Number(port))
    // A new leader rejects requests until it has committed its first entry, and these connections do not retry.
    await eventually(() => consume(connections[1]!), REQUEST_LIMIT_MS)
    const { result, brokerMb } = await withBrokerMemory(cluster.running, () =>
      closedLoop({ inFlight: count, seconds }, (i) =>
        (i % 2 === 0 ? publish : consume)(connections[i]!).catch(noteRejection),
      ),
    )
    checkSucceeded(result)
    if (rejection !== undefined) throw new Error(rejection)
    await checkStored(cluster, topic, published)
    return { brokerMb, published, delivered }
  } finally {
    await Promise.all(connections.map((connection) => connection.close()))
  }
}
