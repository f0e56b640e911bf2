import { parseProduceRequest } from '@sluice/contracts'
import { BrokerError, readBatchHeader, readDedupEntries, sourcePositionOf } from '@sluice/domain'
import { ManualClock } from '@sluice/foundation/testing'
import { DEFAULT_SETTINGS, FEATURES, type MetadataCommand, MetadataState } from '@sluice/metadata'
import { BatchAccumulators } from '../src/produce/batching/batch-accumulators.js'
import { ProduceService } from '../src/produce/produce-service.js'
import { ScheduleLogs } from '../src/produce/delays/schedule-logs.js'

export const NOW = 1_700_000_000_000
export const HOUR_AGO = NOW - 3_600_000

export interface Sample {
  /** Produce requests that arrive together. The nth has the request id `requestIdOf(n)`. */
  readonly bodies: readonly object[]
  /** By default, the client supplies the request id. */
  readonly sender?: 'load balancer' | 'retrying load balancer'
  /** Applied after topic A has been created with 4 partitions. */
  readonly commands?: readonly MetadataCommand[]
  /** Fails every request for the status of jobs. */
  readonly statusError?: BrokerError
}

type Parts = ConstructorParameters<typeof ProduceService>[0]
type Client = Parts['client'] & ConstructorParameters<typeof BatchAccumulators>[0]['client']

const LIMITS = {
  batchBytesMax: 1 << 20,
  batchRecordsMax: 6,
  queueBytesMax: 1 << 24,
  totalBytesMax: 1 << 24,
  messageBytesMax: 1 << 18,
  timeoutMs: 1000,
  produceTimeoutMs: 1000,
}

/** Publishes to empty partitions. Returns a line for each RPC, ordered by partition, and then one for each response. */
export async function recordPublish(sample: Sample, featureLevel: number): Promise<readonly string[]> {
  const clock = new ManualClock(NOW)
  const metadata = createMetadata(featureLevel, sample.commands ?? [])
  const rpcs: (readonly [partition: string, text: string])[] = []
  const client = recordingClient(sample, (raftGroupId, text) =>
    rpcs.push([metadata.state.partitionByGroup(raftGroupId)!.name, text]),
  )
  const ignore = (): undefined => undefined
  const shared = { client, clock, limits: LIMITS }
  const accumulators = new BatchAccumulators({
    ...shared,
    onStored: ignore,
    onFailed: ignore,
  })
  const scheduleLogs = new ScheduleLogs(metadata, clock, LIMITS.timeoutMs)
  const service = new ProduceService({
    ...shared,
    metadata,
    accumulators,
    scheduleLogs,
    topics: { ensureTopic: () => Promise.reject(new Error('every sample has a producer')) },
    activity: { seen: ignore },
  })
  const responses = await Promise.all(
    sample.bodies.map((body, i) =>
      service
        .publish(parseProduceRequest({ producer_id: 1, topic: 'A', ...body }), {
          requestId: requestIdOf(i),
          isClientSupplied: sample.sender === undefined,
          isRetry: sample.sender === 'retrying load balancer',
        })
        .then(({ messages }) => messages.map(describeMessage).join(' '), describeError),
    ),
  )
  accumulators.close()
  rpcs.sort(([a], [b]) => Number(a > b) - Number(a < b))
  return [...rpcs.map((rpc) => rpc.join(' ')), ...responses.map((response) => `=> ${response}`)]
}

/** Only the first 8 digits choose the partition. */
function requestIdOf(n: number): string {
  return (Math.imul(n + 1, 0x9e3779b1) >>> 0).toString(16).padStart(8, '0').repeat(4)
}

function createMetadata(
  featureLevel: number,
  commands: readonly MetadataCommand[],
): Parts['metadata'] & ConstructorParameters<typeof ScheduleLogs>[0] {
  const state = new MetadataState()
  let index = 0
  const apply = (command: MetadataCommand) => state.apply(++index, command).result
  const brokers = [1, 2, 3].map((id) => ({
    id,
    host: '127.0.0.1',
    port: id,
    uuid: `u${id}`,
    features: FEATURES,
  }))
  const settings = { ...DEFAULT_SETTINGS, featureLevel }
  apply({ kind: 'bootstrap', at: HOUR_AGO, clusterId: 'c', brokers, settings })
  apply({ kind: 'create-topic', at: HOUR_AGO, topic: 'A', partitions: 4 })
  apply({ kind: 'register-producer', at: HOUR_AGO, topic: 'A' })
  commands.forEach(apply)
  return { state, refresh: () => Promise.resolve(), propose: (command) => Promise.resolve(apply(command)) }
}

function recordingClient(
  { statusError }: Sample,
  record: (raftGroupId: number, text: string) => void,
): Client {
  const ends = new Map<number, number>()
  const lookUp = <Kind extends string>(
    kind: Kind,
    name: string,
    raftGroupId: number,
    ids: readonly string[],
  ) => {
    record(raftGroupId, `${name} ${ids.join(' ')}`)
    return Promise.resolve(ids.map(() => ({ kind })))
  }
  const unexpected = () => Promise.reject(new Error('unexpected RPC'))
  return {
    produce: (raftGroupId, batch, { acks = 'quorum' }) => {
      const source = sourcePositionOf(batch)
      const entries = readDedupEntries(batch).map(
        ({ id, count, keyHash }) => `${id}*${count}${keyHash === undefined ? '' : `/${keyHash}`}`,
      )
      if (source !== undefined) entries.unshift(`${source.id}@${source.position}/${source.token}`)
      record(raftGroupId, `store(${acks}) ${entries.join(' ')}`)
      const baseOffset = ends.get(raftGroupId) ?? 0
      const endOffset = baseOffset + readBatchHeader(batch).recordCount
      ends.set(raftGroupId, endOffset)
      return Promise.resolve({ baseOffset, endOffset, durability: acks, duplicate: false })
    },
    resolveKeys: (raftGroupId, ids) => lookUp('fenced', 'fence', raftGroupId, ids),
    findIdempotencyKeys: (raftGroupId, ids) => lookUp('missing', 'find', raftGroupId, ids),
    findDedupKeys: (raftGroupId, { hashes }) =>
      lookUp('missing', 'find-dedup-keys', raftGroupId, Buffer.from(hashes).toString('hex').match(/.{32}/g)!),
    addTickets: (raftGroupId, tickets) => {
      record(raftGroupId, `add-tickets ${tickets.map(({ hash }) => hash).join(' ')}`)
      return Promise.resolve()
    },
    jobStatus: (_, { jobs }) =>
      statusError
        ? Promise.reject(statusError)
        : Promise.resolve(
            jobs.map(({ offset }, index) => ({
              index,
              job: { offset, state: 'unknown', attempts: 0, version: '' },
            })),
          ),
    advanceSource: unexpected,
    read: unexpected,
    listScheduled: unexpected,
  }
}

function describeMessage(
  message: Awaited<ReturnType<ProduceService['publish']>>['messages'][number],
): string {
  const mark = message.duplicate === true ? '(duplicate)' : ''
  if ('deliver_at' in message) return `+${message.deliver_at - NOW}ms${mark}`
  return 'offset' in message ? `${message.partition}:${message.offset}${mark}` : message.partition + mark
}

function describeError(error: unknown): string {
  if (!(error instanceof BrokerError)) throw error
  return `${error.code} field=${error.field ?? ''} outcome=${error.outcome}`
}
