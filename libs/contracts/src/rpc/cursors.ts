import { noBytes, partitionRpc } from '../calls/define-rpc.js'
import { CONFIRMATIONS_PER_BATCH } from '../calls/delivery-receipt.js'
import {
  bool,
  bytes,
  type Decoded,
  flags,
  hexId,
  list,
  merged,
  natural,
  struct,
  u32,
  trailingFlag,
  unused,
  variants,
  wideBool,
} from '../calls/field.js'
import { gathered } from '../calls/gathered.js'
import * as json from '../calls/json-shape.js'

const fetchRequest = merged(
  struct({ consumerId: u32, requestId: hexId, messagesMax: u32, bytesMax: u32, attempt: natural }),
  flags(
    {
      autoAck: 1,
      /** Returns only what an earlier attempt of the request received. */
      lookupOnly: 2,
      /** Skips messages that were deleted unread, instead of failing with OFFSET_OUT_OF_RANGE. */
      skipDeleted: 4,
    },
    {
      /** The caller sends CONFIRM for a pending delivery. Older brokers ignore the flag. */
      confirms: 8,
    },
  ),
)
export type FetchRequest = Decoded<typeof fetchRequest>

const fetchResponse = gathered(
  struct({
    /** The delivered offsets are [from, to). The batches may also contain others. */
    from: natural,
    to: natural,
    /** The cursor after this request. */
    cursor: natural,
    /** The last stable offset. If an empty response's cursor is lower, the broker stopped within a gap. */
    end: natural,
    logStart: natural,
    /** The cursor was advanced for this request id, by this attempt or an earlier one. */
    delivered: bool,
    /** Number of messages before `from` that were deleted unread. */
    skipped: natural,
    batches: list(bytes),
    /** The consumer has pending deliveries, which may include this one. */
    hasPending: trailingFlag,
  }),
)
export type FetchResponse = Decoded<typeof fetchResponse>

const readRequest = struct({ offset: natural, messagesMax: u32, bytesMax: u32 })
export type ReadRequest = Decoded<typeof readRequest>

const offsets = struct({ logStart: natural, end: natural, cursor: natural })
export type OffsetsResponse = Decoded<typeof offsets>

const position = merged(
  offsets,
  struct({
    /** Number of undelivered and requeued messages, without the aborted ones at the partition's end. */
    unread: natural,
    /** False while the leader rejects all publishing, for example because its disk is full. */
    takesMessages: wideBool,
  }),
)
export type PositionResponse = Decoded<typeof position>

const seekTarget = variants({
  offset: struct({ offset: natural }),
  earliest: unused(natural, 0),
  latest: unused(natural, 0),
  time: struct({ ms: natural }),
  /** Moves the cursor only forwards. */
  acknowledge: struct({ offset: natural }),
})
export type SeekTarget = Decoded<typeof seekTarget>

const seekRequest = struct({
  consumerId: u32,
  requestId: hexId,
  target: seekTarget,
  /** No broker uses it, but the next field cannot be sent without it. */
  keepsOutcomes: trailingFlag,
  /** Only with `keepsOutcomes`. */
  clearsCancellations: trailingFlag,
})

const requeueRequest = struct({
  consumerId: u32,
  requestId: hexId,
  /** The messages before this offset reached the client. */
  from: natural,
  attempt: natural,
  /** Also requeues what an earlier attempt of the request holds. */
  orEarlier: bool,
})
export type RequeueRequest = Decoded<typeof requeueRequest>
export type RequeueCall = RequeueRequest & { readonly raftGroupId: number }

const requeueResponse = json.object({
  /** The highest attempt of the request that the partition knows, if it is higher than this one. */
  supersededBy: json.optional(json.number),
})
export type RequeueResponse = json.Of<typeof requeueResponse>

const heldDelivery = struct({ consumerId: u32, requestId: hexId, attempt: natural })

const confirmRequest = struct({
  /** If false, the responses are still in flight, and only their timeouts restart. */
  isSent: bool,
  deliveries: list(heldDelivery, CONFIRMATIONS_PER_BATCH),
})
export type ConfirmRequest = Decoded<typeof confirmRequest>

const isEmptyRequest = struct({
  consumerId: u32,
  /** The consumer uses per-message acknowledgement. */
  isLeased: bool,
  /** If false, messages that were deleted unread count, because the consumer must receive an error for them. */
  skipDeleted: bool,
})
export type IsEmptyRequest = Decoded<typeof isEmptyRequest>

const isEmptyResponse = struct({
  isEmpty: bool,
  end: natural,
  /** The consumer has pending deliveries. */
  hasPending: trailingFlag,
})
export type IsEmptyResponse = Decoded<typeof isEmptyResponse>

export const CURSOR_RPCS = {
  /** Returns a consumer's next messages. A retry with the same request id receives the same messages. */
  FETCH: partitionRpc({
    method: 2,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'fetch',
    request: fetchRequest,
    response: fetchResponse,
  }),
  /** Reads messages without moving a cursor. */
  READ: partitionRpc({
    method: 16,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'read',
    request: readRequest,
    response: fetchResponse,
  }),
  /** Takes a consumer id, or 0 for only the partition's own offsets. `end` is the last stable offset. */
  OFFSETS: partitionRpc({
    method: 3,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'offsets',
    request: u32,
    response: offsets,
  }),
  /** Extends the response of OFFSETS, and its `end` includes open transactions. */
  POSITION: partitionRpc({
    method: 8,
    retry: 'query',
    metricLabel: 'position',
    request: u32,
    response: position,
  }),
  /** Returns the new cursor. */
  SEEK: partitionRpc({
    method: 4,
    retry: 'idempotent',
    metricLabel: 'seek',
    request: seekRequest,
    response: natural,
  }),
  /** Returns the offset of the first message at or after a time, but at most the last stable offset. */
  TIME_OFFSET: partitionRpc({ method: 36, retry: 'query', request: natural, response: natural }),
  /** Requeues the messages, if any, of a response that did not reach its client, unless a later attempt holds them. */
  REQUEUE: partitionRpc({
    method: 6,
    retry: 'idempotent',
    isCommonPath: true,
    metricLabel: 'release',
    request: requeueRequest,
    response: requeueResponse,
  }),
  /** Confirms or renews pending deliveries. It ignores those that are not pending, or that another attempt holds. */
  CONFIRM: partitionRpc({
    method: 675,
    retry: 'idempotent',
    isCommonPath: true,
    metricLabel: 'confirm',
    request: confirmRequest,
    response: noBytes,
  }),
  /** Returns the end offset once it exceeds `offset`, or after `waitMs`. */
  AWAIT: partitionRpc({
    method: 5,
    retry: 'query',
    isCommonPath: true,
    request: struct({ offset: natural, waitMs: u32 }),
    response: natural,
    waitMs: ({ waitMs }) => waitMs,
  }),
  /**
   * Checks whether there is nothing to deliver to a consumer. True is as reliable as an empty fetch, because the leader
   * confirms its leadership and reads committed state. False does not guarantee a message.
   */
  IS_EMPTY: partitionRpc({
    method: 19,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'is_empty',
    request: isEmptyRequest,
    response: isEmptyResponse,
  }),
}
