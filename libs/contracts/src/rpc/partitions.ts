import { DEDUP_UNTILS, type Durability, type KeyLookup, type KeyOutcome } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import { brokerRpc, emptyJson, partitionRpc } from '../calls/define-rpc.js'
import {
  field,
  hexId,
  list,
  merged,
  natural,
  oneOf,
  rest,
  struct,
  trailing,
  u32,
  variants,
} from '../calls/field.js'
import * as json from '../calls/json-shape.js'

export interface ProduceResponse {
  readonly baseOffset: number
  readonly endOffset: number
  /** An earlier request already stored the batch. */
  readonly duplicate: boolean
  /** With `leader`, the batch is not committed yet, and is lost if the leader fails before replicating it. */
  readonly durability: Durability
  /** Set if the topic has `LogAppendTime`. */
  readonly logAppendTime?: number | undefined
}

/** Rejects a whole batch, because some of its idempotency keys were used before. */
export interface RepeatedResponse {
  /** The earlier outcome of each reused key, by the key's index in the batch. */
  readonly repeated: ReadonlyMap<number, KeyOutcome>
}

const outcomeKind = oneOf('fenced', 'stored')
const FENCED: KeyOutcome = { kind: 'fenced' }
const MISSING: KeyLookup = { kind: 'missing' }

/** One produce request can look up 640,000 keys, for which `variants` is too slow. A fenced key has zeros. */
const keyOutcome = field<KeyOutcome>({
  write: (writer, outcome) =>
    outcome.kind === 'fenced'
      ? writer.u8(0).f64(0).f64(0)
      : writer.u8(1).f64(outcome.baseOffset).f64(outcome.at),
  read(reader) {
    if (outcomeKind.read(reader) === 'stored')
      return { kind: 'stored', baseOffset: reader.natural(), at: reader.natural() }
    reader.skip(16)
    return FENCED
  },
})

/** A missing key has the bytes of a fenced one. */
const keyLookup = keyOutcome.map<KeyLookup>(
  (outcome) => (outcome.kind === 'stored' ? outcome : MISSING),
  (found) => (found.kind === 'stored' ? found : FENCED),
)

/** The bytes of `list(hexId)`, without a string for each id. */
const packedIds = field<Uint8Array>({
  write: (writer, ids) => writer.u32(ids.length / 16).raw(ids),
  // The received buffer may be reused while the handler waits.
  read: (reader) => Buffer.from(reader.bytes(16 * reader.u32())),
})

const appended = struct({ logAppendTime: trailing(natural) })

const produceResponse = merged(
  struct({ baseOffset: natural, endOffset: natural }),
  variants({
    quorum: appended,
    duplicate: appended,
    repeated: struct({ keys: list(struct({ index: u32, outcome: keyOutcome })) }),
    leader: appended,
  }),
).map<ProduceResponse | RepeatedResponse>(
  (wire) => {
    if (wire.kind === 'repeated')
      return { repeated: new Map(wire.keys.map(({ index, outcome }) => [index, outcome])) }
    const { kind, baseOffset, endOffset, logAppendTime } = wire
    const duplicate = kind === 'duplicate'
    return { baseOffset, endOffset, duplicate, durability: duplicate ? 'quorum' : kind, logAppendTime }
  },
  (response) => {
    if ('repeated' in response) {
      const keys = Array.from(response.repeated, ([index, outcome]) => ({ index, outcome }))
      return { kind: 'repeated', baseOffset: 0, endOffset: 0, keys }
    }
    const { baseOffset, endOffset, duplicate, durability, logAppendTime } = response
    invariant(
      !duplicate || durability === 'quorum',
      'a duplicate is only acknowledged once the original is committed',
    )
    return { kind: duplicate ? 'duplicate' : durability, baseOffset, endOffset, logAppendTime }
  },
)

const tracedBatch = json.object({
  /** A name such as `orders.1`. */
  partition: json.string,
  /** The `traceparent` of each traced request, by the idempotency key of its messages. */
  traces: json.record(json.string),
  /** The `tracestate` of the requests that have one, by `traceparent`. */
  states: json.optional(json.record(json.string)),
})
export type TracedBatch = json.Of<typeof tracedBatch>

const sourcePosition = json.object({ id: json.string, position: json.number, token: json.string })

/** A message that a partition remembers by its dedup key. In a schedule log, `at` is its due time. */
const keyedJob = json.object({
  hash: json.string,
  offset: json.number,
  at: json.number,
  appendedAt: json.number,
  /** True while the message is delayed, or keeps its key because it is unfinished. */
  isHeld: json.boolean,
  /** Only for a delayed message. */
  cancelledFor: json.optional(json.record(json.number)),
})
export type KeyedJob = json.Of<typeof keyedJob>

export const PARTITION_RPCS = {
  /** Appends a record batch, whose sequence number makes a retry safe. */
  PRODUCE: partitionRpc({
    method: 1,
    retry: 'idempotent',
    isCommonPath: true,
    metricLabel: 'produce',
    request: rest,
    response: produceResponse,
  }),
  /** Like PRODUCE, but the leader may respond as soon as the batch is on its own disk. */
  PRODUCE_TO_LEADER: partitionRpc({
    method: 34,
    retry: 'idempotent',
    isCommonPath: true,
    metricLabel: 'produce_to_leader',
    request: rest,
    response: produceResponse,
  }),
  /** Tells a leader that the next batch has messages of traced requests. */
  TRACED_BATCH: brokerRpc({
    method: 40,
    retry: 'once',
    isCommonPath: true,
    request: tracedBatch,
    response: emptyJson,
  }),
  /** Returns the outcome of each idempotency key, and fences those that were not stored, so that they never will be. */
  RESOLVE_KEYS: partitionRpc({
    method: 7,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'resolve_keys',
    request: list(hexId),
    response: list(keyOutcome),
  }),
  /** Looks up the hashes of deduplication keys. Their `untils` default to `finished`. */
  FIND_DEDUP_KEYS: partitionRpc({
    method: 50,
    retry: 'query',
    isCommonPath: true,
    request: struct({ hashes: packedIds, untils: trailing(list(oneOf(...DEDUP_UNTILS))) }),
    response: list(keyLookup),
  }),
  /**
   * Evicts held keys until at most `sizeMax` are left, and returns their number. It takes free keys first, and then those
   * of completed and of failed jobs, as far as `upTo` allows.
   */
  EVICT_HELD_KEYS: partitionRpc({
    method: 690,
    retry: 'idempotent',
    isCommonPath: true,
    request: struct({ sizeMax: natural, upTo: oneOf('free', 'completed', 'failed') }),
    response: natural,
  }),
  /** Looks up idempotency keys without fencing them. */
  FIND_IDEMPOTENCY_KEYS: partitionRpc({
    method: 190,
    retry: 'query',
    isCommonPath: true,
    request: list(hexId),
    response: list(keyLookup),
  }),
  /** Looks up the hashes of tickets and dedup keys, including keys that no longer reject duplicates. */
  FIND_KEYED_JOBS: partitionRpc({
    method: 205,
    retry: 'query',
    request: list(hexId),
    response: json.array(keyedJob),
  }),
  /** Looks up the hashes of tickets that are no longer in memory. */
  FIND_STORED_TICKETS: partitionRpc({
    method: 331,
    retry: 'query',
    request: list(hexId),
    response: json.array(json.object({ hash: json.string, offset: json.number, at: json.number })),
  }),
  /** Like PRODUCE, for a source's batch without messages. */
  ADVANCE_SOURCE: partitionRpc({
    method: 206,
    retry: 'idempotent',
    isCommonPath: true,
    request: sourcePosition,
    response: json.object({ baseOffset: json.number, duplicate: json.boolean }),
  }),
  /** Points the tickets of duplicates to messages of this partition. */
  ADD_TICKETS: partitionRpc({
    method: 207,
    retry: 'idempotent',
    isCommonPath: true,
    request: json.array(
      json.object({ hash: json.string, ticketOf: json.string, offset: json.number, at: json.number }),
    ),
    response: emptyJson,
  }),
  /** Deletes the messages before an offset. */
  TRIM: partitionRpc({ method: 15, retry: 'idempotent', request: natural, response: emptyJson }),
  SOURCES: partitionRpc({
    method: 54,
    retry: 'query',
    isCommonPath: true,
    request: emptyJson,
    response: json.array(sourcePosition),
  }),
  REMOVE_SOURCE: partitionRpc({ method: 55, retry: 'idempotent', request: json.string, response: emptyJson }),
  /** Returns what a broker knows about each Raft group, or zeros if it has no replica. */
  LEADERS: brokerRpc({
    method: 57,
    retry: 'query',
    isCommonPath: true,
    request: json.array(json.number),
    response: json.array(json.object({ leader: json.number, term: json.number })),
  }),
}
