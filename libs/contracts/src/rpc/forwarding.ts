import { brokerRpc, emptyJson } from '../calls/define-rpc.js'
import { bytes, type Field, list, natural, oneOf, struct, text, u32 } from '../calls/field.js'
import * as json from '../calls/json-shape.js'

function optional<T>(value: Field<T>): Field<T | undefined> {
  return list(value, 1).map<T | undefined>(
    ([first]) => first,
    (given) => (given === undefined ? [] : [given]),
  )
}

const forwardedBatch = struct({
  acks: oneOf('none', 'one', 'all'),
  transactionalId: optional(text),
  principal: optional(text),
  /** In decimal. */
  alias: optional(text),
  firstSequence: optional(
    u32.map<number>(
      (wire) => wire | 0,
      (sequence) => sequence >>> 0,
    ),
  ),
  /** The position that an earlier leader gave the batch, without learning whether it was committed. */
  proposal: optional(struct({ baseOffset: natural, term: natural })),
  /** As the client sent them. */
  records: bytes,
})

const stored = json.object({
  baseOffset: json.natural,
  logStartOffset: json.natural,
  logAppendTimeMs: json.number,
})
const failed = json.object({ errorCode: json.number, errorMessage: json.string })
const moved = json.object({
  isMoved: json.oneOf(true),
  proposal: json.optional(json.object({ baseOffset: json.natural, term: json.natural })),
})

/** The RPCs with which brokers hide a leader's move from Kafka producers. */
export const FORWARDING_RPCS = {
  /** Stores one connection's batches in order. Those without a result were not attempted, because the leader has moved. */
  FORWARD_BATCHES: brokerRpc({
    method: 520,
    retry: 'once',
    isCommonPath: true,
    request: struct({ raftGroupId: u32, client: text, batches: list(forwardedBatch) }),
    response: json.array(json.union(moved, failed, stored)),
  }),
  /** Returns once the batches that a broker has so far accepted from this client id have their results. */
  AWAIT_FORWARDS: brokerRpc({
    method: 521,
    retry: 'query',
    isCommonPath: true,
    request: json.object({ clientId: json.string }),
    response: emptyJson,
  }),
  /** Briefly delays the produce responses to these client ids. It replaces the calling broker's previous list. */
  HOLD_RESPONSES: brokerRpc({
    method: 522,
    retry: 'idempotent',
    isCommonPath: true,
    request: json.object({ brokerId: json.positive, clientIds: json.array(json.string) }),
    response: emptyJson,
  }),
  /** Adds partitions to a transaction, and returns Kafka's error code. */
  FORWARD_ADD_PARTITIONS: brokerRpc({
    method: 523,
    retry: 'once',
    isCommonPath: true,
    request: json.object({
      transactionalId: json.string,
      /** In decimal. */
      producerId: json.string,
      epoch: json.number,
      /** Raft group ids. */
      partitions: json.array(json.natural),
      topics: json.array(json.string),
      sender: json.object({
        tenant: json.optional(json.string),
        scopes: json.optional(json.array(json.string)),
        isToken: json.boolean,
        isOperator: json.boolean,
        mayPublishAny: json.boolean,
        mayView: json.boolean,
      }),
    }),
    response: json.number,
  }),
}
