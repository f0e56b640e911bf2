import { brokerRpc, noBytes, partitionRpc } from '../calls/define-rpc.js'
import {
  bool,
  type Decoded,
  flags,
  hexId,
  list,
  merged,
  natural,
  oneOf,
  struct,
  text,
  trailing,
  trailingFlag,
  u32,
  unused,
  variants,
  wideBool,
} from '../calls/field.js'
import { gathered } from '../calls/gathered.js'
import * as json from '../calls/json-shape.js'
import {
  ATTEMPT,
  deliveryCount,
  jobRules,
  type JobRules,
  jobRulesOf,
  leaseRequest,
  workerName,
  leaseResponse,
  RANGE,
  settlement,
} from './lease-fields.js'

const leasedRange = struct({ requestId: hexId, ...RANGE })
export type LeasedRange = Decoded<typeof leasedRange>

/** `listsFinished` asks for the response's `finished`. */
const settleRequest = struct({
  consumerId: u32,
  settlement,
  messages: list(leasedRange),
  listsFinished: trailingFlag,
})
export type SettleRequest = Decoded<typeof settleRequest>
export type SettleCall = SettleRequest & { readonly raftGroupId: number }

/** The messages whose outcome was decided before the request, which therefore did not change it. */
const finished = trailing(list(leasedRange))

const settleResponse = struct({ rejected: list(leasedRange), finished })
export type SettleResponse = Decoded<typeof settleResponse>

const extendResponse = struct({ rejected: list(leasedRange), cancelled: list(leasedRange) })

const nackExpiringRequest = struct({
  consumerId: u32,
  afterMs: u32,
  error: text,
  stack: text,
  messages: list(leasedRange),
  deadlines: list(struct({ offset: natural, at: natural })),
  listsFinished: trailingFlag,
})
export type NackExpiringRequest = Decoded<typeof nackExpiringRequest>

const failRequest = struct({ consumerId: u32, waitMs: u32, messages: list(leasedRange) })
export type FailRequest = Decoded<typeof failRequest>

const subscribeCall = struct({
  waitMs: u32,
  /** How long the consume request has already waited. The longest wait is served first. */
  waitedMs: u32,
  /** The consume request has no subscription at another broker. */
  isOnlyBroker: bool,
  /** The partitions that the broker is expected to lead. */
  raftGroupIds: list(u32),
  request: merged(unused(u32, 0), leaseRequest),
})
export type SubscribeCall = Decoded<typeof subscribeCall>

const subscribeResponse = variants({
  /**
   * Nothing was leased. These partitions need a lease request, because they have a backlog or another leader. There are
   * none if the subscription expired or was cancelled.
   */
  ended: struct({ raftGroupIds: list(u32) }),
  leased: struct({ raftGroupId: u32, response: leaseResponse }),
})
export type SubscribeResponse = Decoded<typeof subscribeResponse>

const subscriptionId = struct(ATTEMPT)
export type SubscriptionId = Decoded<typeof subscriptionId>

const heldRequest = struct({
  consumerId: u32,
  /** The broker waits while at least this many messages are leased, and none of their leases has expired. */
  whileCount: u32,
  waitMs: u32,
  requestIds: list(hexId),
})
export type HeldRequest = Decoded<typeof heldRequest>

/** `leftMs` is 0 if the lease has expired. */
const heldRange = struct({ requestId: hexId, ...RANGE, leftMs: natural })
export type HeldRange = Decoded<typeof heldRange>

const awaitLeaseCall = struct({
  consumerId: u32,
  waitMs: u32,
  /** With `order: partition`, nothing can be leased while other messages are. */
  isOrdered: bool,
})
export type AwaitLeaseCall = Decoded<typeof awaitLeaseCall>

const leaseCounts = json.object({
  /** Messages that no worker has attempted: not reached, only released, or blocked. */
  undelivered: json.number,
  /** Includes expired leases whose messages were not redelivered yet. */
  leased: json.number,
  backingOff: json.number,
  /** Messages that wait for an earlier one with the same key. */
  blocked: json.number,
  /** Dead letters that block their key or partition. */
  parked: json.number,
  /** With a filter: the lag without the messages that it is known to reject. */
  filtered: json.optional(json.object({ lag: json.number, isExact: json.boolean })),
  /** The latest ack with a log epoch since the last seek. */
  lastAcked: json.optional(json.object({ offset: json.number, logEpoch: json.number })),
})
export type LeaseCounts = json.Of<typeof leaseCounts>

const arrivalsRequest = merged(
  struct({ ...ATTEMPT, messagesMax: u32, windowMs: u32 }),
  flags({ skipDeleted: 1, isRetry: 2 }, { sharesLast: 4, isFiltered: 8 }),
)
export type ArrivalsRequest = Decoded<typeof arrivalsRequest>

/** `time` is the timestamp, corrected by the producer's clock offset. `size` is approximate, in bytes. */
const arrival = merged(
  struct({ offset: natural, appendedAt: natural, time: natural }),
  deliveryCount,
  struct({ size: u32 }),
)
export type Arrival = Decoded<typeof arrival>

/** A consume request in timestamp order chooses at most this many dead letters, in addition to its messages. */
export const TIME_ORDERED_DEAD_MAX = 100

const arrivalsResponse = struct({
  /**
   * The watermark: every available message that was appended before this time is listed, unless an open transaction
   * holds it back, or the request cannot choose it. It is 0 if the broker stopped within a gap, and the request must be repeated.
   */
  completeTo: natural,
  /** The latest timestamp that was delivered to the consumer, or 0. */
  newest: natural,
  /** Current time on the leader, whose clock sets the append times. */
  now: natural,
  /** In offset order. */
  arrivals: list(arrival),
  /** Messages were deleted unread, and LEASE_CHOSEN without ranges returns their number. */
  hasSkipped: trailing(bool),
  /**
   * For the arrivals whose `deliveries` do not show it: whether they run with others, alone, without waiting in a prefetch buffer, or
   * not at all. It needs `hasSkipped` before it.
   */
  handlings: trailing(
    list(struct({ offset: natural, handling: oneOf('together', 'alone', 'at-once', 'dead') })),
  ),
})
export type ArrivalsResponse = Decoded<typeof arrivalsResponse>

const chosenExtras = struct({ worker: trailing(workerName), rules: trailing(jobRules) }).map<
  JobRules & { readonly worker?: string | undefined }
>(
  ({ rules, ...others }) => ({ ...others, ...rules }),
  (extras) => {
    const rules = jobRulesOf(extras)
    return { worker: extras.worker ?? (rules && ''), rules }
  },
)

const leaseChosenRequest = merged(
  struct({ ...ATTEMPT, leaseMs: u32, deliveriesMax: u32 }),
  flags({ isAlone: 1 }, { sharesLast: 2 }),
  merged(
    struct({
      /** The latest timestamp that the consume request delivers. */
      newest: natural,
      /** In offset order. */
      ranges: list(struct(RANGE)),
    }),
    chosenExtras,
  ),
)
export type LeaseChosenRequest = Decoded<typeof leaseChosenRequest>
export type ChosenRange = LeaseChosenRequest['ranges'][number]

const deadBacklog = json.object({ groupId: json.number, consumerId: json.number })
export type DeadBacklog = json.Of<typeof deadBacklog>

export const LEASE_RPCS = {
  /** Leases the next messages to one worker. A retry first requeues what an earlier attempt received. */
  LEASE: partitionRpc({
    method: 9,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'lease',
    request: leaseRequest,
    response: leaseResponse,
  }),
  /**
   * Returns the priorities of a consumer's next jobs, each with its number of jobs, highest first.
   * A last entry without jobs shows that the partition has withheld a job for an idle worker.
   */
  NEXT_PRIORITIES: partitionRpc({
    method: 620,
    retry: 'query',
    isCommonPath: true,
    request: struct({ consumerId: u32, countMax: u32 }),
    response: json.array(json.pair(json.number, json.natural)),
  }),
  /** Gives a broker credit to lease the next messages of one of the partitions to a waiting consume request. */
  SUBSCRIBE: brokerRpc({
    method: 45,
    retry: 'once',
    isCommonPath: true,
    request: subscribeCall,
    response: gathered(subscribeResponse),
  }),
  UNSUBSCRIBE: brokerRpc({
    method: 46,
    retry: 'idempotent',
    isCommonPath: true,
    request: subscriptionId,
    response: noBytes,
  }),
  /** Returns the messages that it rejected, because they are unacknowledged but no longer leased to their request. */
  SETTLE: partitionRpc({
    method: 13,
    retry: 'idempotent',
    isCommonPath: true,
    metricLabel: 'settle',
    request: settleRequest,
    response: settleResponse,
  }),
  /** Like SETTLE with an extension, but also extends the leases of cancelled jobs. */
  EXTEND: partitionRpc({
    method: 320,
    retry: 'idempotent',
    isCommonPath: true,
    metricLabel: 'extend',
    request: settleRequest,
    response: extendResponse,
  }),
  /**
   * Like SETTLE with a nack, for jobs with a deadline. `late` has the offsets of those whose retry would begin too late. They
   * back off until their deadline, or expire if it has passed.
   */
  NACK_EXPIRING: partitionRpc({
    method: 572,
    retry: 'idempotent',
    isCommonPath: true,
    metricLabel: 'settle',
    request: nackExpiringRequest,
    response: struct({ rejected: list(leasedRange), late: list(natural), finished }),
  }),
  /**
   * Returns once the dead jobs among the messages are `failed`, and waits up to `waitMs` for their dead letters. It lists the
   * jobs that were on their way there, or parked.
   */
  FAIL: partitionRpc({
    method: 570,
    retry: 'idempotent',
    isCommonPath: true,
    request: failRequest,
    response: list(leasedRange),
    waitMs: ({ waitMs }) => waitMs,
  }),
  /** Takes consumer ids, and counts their failed jobs whose dead letters are late. */
  COUNT_UNMOVED: brokerRpc({ method: 571, retry: 'query', request: list(u32), response: natural }),
  /** Returns the messages that are still leased to some consume requests. */
  HELD: partitionRpc({
    method: 35,
    retry: 'query',
    isCommonPath: true,
    request: heldRequest,
    response: list(heldRange),
    waitMs: ({ waitMs }) => waitMs,
  }),
  /** Returns true once a message can be leased, or false after `waitMs`. */
  AWAIT_LEASE: partitionRpc({
    method: 14,
    retry: 'query',
    isCommonPath: true,
    request: awaitLeaseCall,
    response: wideBool,
    waitMs: ({ waitMs }) => waitMs,
  }),
  /** Takes a consumer id. */
  LEASE_COUNTS: partitionRpc({ method: 44, retry: 'query', request: u32, response: leaseCounts }),
  /** Takes a consumer id. Unlike `LEASE_COUNTS`, it ignores expired leases. */
  HAS_RUNNING_JOBS: partitionRpc({ method: 685, retry: 'query', request: u32, response: wideBool }),
  /**
   * Lists a consumer's available messages, for merging in timestamp order. With `isRetry`, an earlier attempt, which may
   * still be in flight, loses its leases and receives no more.
   */
  ARRIVALS: partitionRpc({
    method: 32,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'arrivals',
    request: arrivalsRequest,
    response: arrivalsResponse,
  }),
  /**
   * Like LEASE, for those of the given offsets that are still available. A final attempt is leased only with `isAlone`,
   * which means that the consume request takes one message across all partitions.
   */
  LEASE_CHOSEN: partitionRpc({
    method: 33,
    retry: 'query',
    isCommonPath: true,
    metricLabel: 'lease_chosen',
    request: leaseChosenRequest,
    response: leaseResponse,
  }),
  /** Returns a consumer's keys with the most waiting messages. Each key is identified by the offset of one of its messages. */
  KEY_BACKLOGS: partitionRpc({
    method: 200,
    retry: 'query',
    request: struct({ consumerId: u32, countMax: u32 }),
    response: struct({
      keys: list(struct({ offset: natural, waiting: u32, active: u32 })),
      uncounted: natural,
    }),
  }),
  /**
   * Lists where a leader has messages to dead-letter, or dead letters that should no longer block. The request is how many
   * milliseconds it may wait for any.
   */
  FIND_DEAD: brokerRpc({
    method: 42,
    retry: 'query',
    isCommonPath: true,
    request: trailing(u32),
    response: json.array(deadBacklog),
  }),
  /** Leases only messages that have exhausted their attempts. */
  LEASE_DEAD: partitionRpc({
    method: 41,
    retry: 'query',
    isCommonPath: true,
    request: leaseRequest,
    response: leaseResponse,
  }),
}
