import type { KeyLimits, LeaseOrder } from '@sluice/domain'
import { malformed } from '../calls/binary.js'
import {
  bool,
  bytes,
  type Decoded,
  flags,
  hexId,
  list,
  merged,
  natural,
  repeated,
  struct,
  text,
  trailing,
  u32,
  u8,
  unused,
  variants,
} from '../calls/field.js'
import { gathered } from '../calls/gathered.js'

/** One attempt of a consume request. A later attempt has a higher number. */
export const ATTEMPT = { consumerId: u32, requestId: hexId, attempt: natural }
/** The offsets [from, to). */
export const RANGE = { from: natural, to: natural }

export interface LeaseFlags {
  /** Leases nothing, and only requeues what an earlier attempt received. */
  readonly lookupOnly: boolean
  /** Skips messages that were deleted unread, instead of failing with OFFSET_OUT_OF_RANGE. */
  readonly skipDeleted: boolean
  readonly order: LeaseOrder
  /** The worker holds other messages, so it must not receive a final attempt. */
  readonly hasOthers: boolean
  /** Dead letters block their key or partition. With `order: partition`, leasing stops after a message that is dead. */
  readonly parksDead?: boolean
  /** With `hasOthers`: later messages overtake one that waits for its final attempt, if the order allows that. */
  readonly defersLast?: boolean
}

const BIT = {
  lookupOnly: 1,
  skipDeleted: 2,
  order: 12,
  hasOthers: 16,
  /** Always set, because only 0.10.0 reads this. Remove it in the release after 0.11.0. */
  readsDetails: 32,
  parksDead: 64,
  defersLast: 128,
}

const ORDER_BITS: Record<LeaseOrder, number> = { any: 0, time: 0, key: 4, partition: 8, fair: 12 }
const ORDERS = ['any', 'key', 'partition', 'fair'] as const

const leaseFlags = u8.map<LeaseFlags>(
  (byte) => ({
    lookupOnly: (byte & BIT.lookupOnly) !== 0,
    skipDeleted: (byte & BIT.skipDeleted) !== 0,
    order: ORDERS[(byte & BIT.order) >> 2]!,
    hasOthers: (byte & BIT.hasOthers) !== 0,
    ...((byte & BIT.parksDead) !== 0 && { parksDead: true }),
    ...((byte & BIT.defersLast) !== 0 && { defersLast: true }),
  }),
  ({ lookupOnly, skipDeleted, order, hasOthers, parksDead, defersLast }) =>
    (lookupOnly ? BIT.lookupOnly : 0) |
    (skipDeleted ? BIT.skipDeleted : 0) |
    ORDER_BITS[order] |
    (hasOthers ? BIT.hasOthers : 0) |
    BIT.readsDetails |
    (parksDead === true ? BIT.parksDead : 0) |
    (defersLast === true ? BIT.defersLast : 0),
)

/** A rate is sent as its decimal digits. 0 means no limit. */
const keyLimits = struct({ concurrency: u32, rate: text.map<number>(Number, String) }).map<KeyLimits>(
  ({ concurrency, rate }) => ({
    ...(concurrency > 0 && { keyConcurrency: concurrency }),
    ...(rate > 0 && { keyRateLimit: rate }),
  }),
  ({ keyConcurrency = 0, keyRateLimit = 0 }) => ({ concurrency: keyConcurrency, rate: keyRateLimit }),
)

export interface JobRules {
  /** Every message of the response goes straight to a free handler. */
  readonly startsAtOnce?: boolean | undefined
  /** The read manager has compared the priorities of the topic's partitions. */
  readonly isRanked?: boolean | undefined
  readonly stallsMax?: number | undefined
}

export const jobRules = merged(
  flags({}, { startsAtOnce: 1, isRanked: 2 }),
  struct({ stallsMax: trailing(u32) }),
)

/** Returns `undefined` if there are none, so that the request omits them. */
export function jobRulesOf({
  startsAtOnce = false,
  isRanked = false,
  stallsMax,
}: JobRules): Decoded<typeof jobRules> | undefined {
  return startsAtOnce || isRanked || stallsMax !== undefined
    ? { startsAtOnce, isRanked, stallsMax }
    : undefined
}

export interface LeaseExtras extends JobRules {
  /** A final attempt is delivered alone only after an expired lease. */
  readonly sharesLast?: boolean | undefined
  /** Names the worker in the status of its jobs. */
  readonly worker?: string | undefined
  /** Set if the consumer has any, because the broker's metadata may be stale. */
  readonly keyLimits?: KeyLimits | undefined
  /** A broker whose metadata lacks the consumer must not deliver. */
  readonly isFiltered?: boolean | undefined
}

export const workerName = text.map<string | undefined>(
  (name) => (name === '' ? undefined : name),
  (name) => name ?? '',
)

const leaseExtras = struct({
  sharesLast: trailing(bool),
  worker: trailing(workerName),
  keyLimits: trailing(keyLimits),
  isFiltered: trailing(bool),
  rules: trailing(jobRules),
}).map<LeaseExtras>(
  (extras) => {
    if (extras.isFiltered === undefined) return extras
    const { rules, ...others } = extras
    return {
      ...others,
      ...rules,
      ...(Object.keys(extras.keyLimits!).length === 0 && { keyLimits: undefined }),
    }
  },
  (extras) => {
    const { sharesLast = false, worker, keyLimits: limits, isFiltered = false } = extras
    const rules = jobRulesOf(extras)
    if (isFiltered || rules !== undefined)
      return { sharesLast, worker: worker ?? '', keyLimits: limits ?? {}, isFiltered, rules }
    if (limits !== undefined) return { sharesLast, worker: worker ?? '', keyLimits: limits }
    return sharesLast || worker !== undefined ? { sharesLast, worker } : {}
  },
)

export const leaseRequest = merged(
  struct({ ...ATTEMPT, messagesMax: u32, bytesMax: u32, leaseMs: u32, deliveriesMax: u32 }),
  leaseFlags,
  leaseExtras,
)
export type LeaseRequest = Decoded<typeof leaseRequest>

export interface DeliveryCount {
  readonly deliveries: number
  /** Set only in response to `sharesLast`: a final attempt need not run alone. */
  readonly isShared?: true
}

const IS_SHARED = 2 ** 31

export const deliveryCount = u32.map<DeliveryCount>(
  (packed) =>
    packed < IS_SHARED ? { deliveries: packed } : { deliveries: packed - IS_SHARED, isShared: true },
  ({ deliveries, isShared }) => (isShared === true ? deliveries + IS_SHARED : deliveries),
)

/** Includes the current delivery. */
interface DeliveryHistory extends DeliveryCount {
  /** The times of the most recent deliveries, oldest first. */
  readonly deliveredAt: readonly number[]
  /** The error of the last nack, or an empty string. */
  readonly error: string
}

/** The messages [from, to), which have the same history. */
export interface LeasedPart extends DeliveryHistory {
  readonly from: number
  readonly to: number
  /** Set if `deliveries` exceeds `deliveriesMax`, so that the messages must be dead-lettered. */
  readonly death?: { readonly attempts: number; readonly stack: string } | undefined
  /** The messages are dead-lettered because of their deadlines. */
  readonly hasExpired?: true
  /** With `hasExpired`: the error of the last attempt. */
  readonly lastError?: string
  /** The lease of the previous attempt expired. Never set for messages that must be dead-lettered. */
  readonly followsExpiry?: true
  /** The leader's time, if the messages may have deadlines that their worker must obey. */
  readonly respondedAt?: number
  /** Set for a job that is not dead, if the group's delivery limit does not show whether it is dead or must run alone. */
  readonly runsAlone?: boolean
  /** With `stallsMax`, for a job that is not dead: how many more of its leases can expire without failing it. */
  readonly stallsLeft?: number
}

export interface LeaseResponse {
  /** In offset order, without overlaps. */
  readonly parts: readonly LeasedPart[]
  /** Number of messages that were deleted unread. */
  readonly skipped: number
  /** The next message is due for its final attempt, and waits for a worker that holds no others. */
  readonly lastWaits: boolean
  /** The broker reached its work limit while skipping blocked keys, so there may be more to lease. */
  readonly hasMore?: boolean
  /** A job that must not wait in a prefetch buffer was leased or withheld. */
  readonly avoidsPrefetch?: boolean
  /** Nothing was leased, because the topic has priorities and several partitions, and the request lacks `isRanked`. */
  readonly needsRanking?: boolean
  /** In order, without duplicates. */
  readonly batches: readonly Uint8Array[]
}

/** A flag in the delivery count. */
const HAS_EXPIRED = 2 ** 29
/** With this flag too, `lastError` takes the place of the error, which is always the same. */
const HAS_LAST_ERROR = HAS_EXPIRED + 2 ** 28
/** Separates the delivery times from `respondedAt`. */
const TIME_MARKER = Number.MAX_SAFE_INTEGER
/** Stands for `followsExpiry` after the last delivery time. */
const EXPIRY_MARKER = TIME_MARKER - 1
/** Precedes `stallsLeft`. Both come before the other markers. */
const STALLS_MARKER = TIME_MARKER - 2

const leasedPart = merged(
  struct(RANGE),
  deliveryCount,
  struct({ deliveredAt: list(natural), error: text }),
).map<LeasedPart>(
  (part) => {
    const { deliveries, deliveredAt: times } = part
    if (deliveries >= HAS_LAST_ERROR) {
      const expiry = { hasExpired: true, error: 'expired', lastError: part.error } as const
      return { ...part, deliveries: deliveries - HAS_LAST_ERROR, ...expiry }
    }
    if (deliveries >= HAS_EXPIRED) return { ...part, deliveries: deliveries - HAS_EXPIRED, hasExpired: true }
    const timed =
      times.at(-2) === TIME_MARKER
        ? { ...part, deliveredAt: times.slice(0, -2), respondedAt: times.at(-1)! }
        : part
    const marked: LeasedPart =
      timed.deliveredAt.at(-1) === EXPIRY_MARKER
        ? { ...timed, deliveredAt: timed.deliveredAt.slice(0, -1), followsExpiry: true }
        : timed
    if (marked.deliveredAt.at(-2) !== STALLS_MARKER) return marked
    return { ...marked, deliveredAt: marked.deliveredAt.slice(0, -2), stallsLeft: marked.deliveredAt.at(-1)! }
  },
  (part) => {
    const { deliveries, deliveredAt, hasExpired, lastError, followsExpiry, respondedAt, stallsLeft } = part
    if (lastError !== undefined) return { ...part, deliveries: deliveries + HAS_LAST_ERROR, error: lastError }
    if (hasExpired === true) return { ...part, deliveries: deliveries + HAS_EXPIRED }
    if (followsExpiry === undefined && respondedAt === undefined && stallsLeft === undefined) return part
    const times = [...deliveredAt]
    if (stallsLeft !== undefined) times.push(STALLS_MARKER, stallsLeft)
    if (followsExpiry) times.push(EXPIRY_MARKER)
    if (respondedAt !== undefined) times.push(TIME_MARKER, respondedAt)
    return { ...part, deliveredAt: times }
  },
)

const leaseResponseFields = struct({
  skipped: natural,
  lastWaits: bool,
  parts: list(leasedPart),
  batches: list(bytes),
  // A job that runs alone is the only live one of its response.
  details: trailing(
    flags({}, { hasMore: 1, avoidsPrefetch: 2, needsRanking: 4, runsAlone: 8, runsTogether: 16 }),
  ),
  deaths: repeated(struct({ index: u32, death: struct({ attempts: u32, stack: text }) })),
}).map<LeaseResponse>(
  ({ skipped, lastWaits, parts, batches, details, deaths }) => {
    if (details === undefined) return { parts, skipped, lastWaits, batches }
    const { runsAlone = false, runsTogether = false, ...others } = details
    for (const { index, death } of deaths) {
      if (index >= parts.length) throw malformed(`it has details for range ${index} of ${parts.length}`)
      Object.assign(parts[index]!, { death })
    }
    for (const part of runsAlone || runsTogether ? parts : [])
      if (part.death === undefined) Object.assign(part, { runsAlone })
    return { parts, skipped, lastWaits, batches, ...others }
  },
  ({ skipped, lastWaits, parts, batches, hasMore = false, avoidsPrefetch = false, needsRanking = false }) => {
    const deaths = []
    let runsAlone: boolean | undefined
    for (const [index, part] of parts.entries())
      if (part.death === undefined) runsAlone ??= part.runsAlone
      else deaths.push({ index, death: part.death })
    const hasDetails =
      hasMore || avoidsPrefetch || needsRanking || runsAlone !== undefined || deaths.length > 0
    const details = hasDetails
      ? {
          hasMore,
          avoidsPrefetch,
          needsRanking,
          runsAlone: runsAlone === true,
          runsTogether: runsAlone === false,
        }
      : undefined
    return { skipped, lastWaits, parts, batches, details, deaths }
  },
)

export const leaseResponse = gathered(leaseResponseFields)

// Every kind of settlement begins with a duration and an error.
const noDuration = unused(u32, 0)
const noError = unused(text, '')
/** It takes the place of the duration, which an ack does not have. */
const ackFlags = u32.map<{ readonly mayWait?: true }>(
  (flags) => (flags === 1 ? { mayWait: true } : {}),
  ({ mayWait }) => (mayWait ? 1 : 0),
)

/** `text` is JSON, empty for a job that returned nothing, or with `isError` the reason why there is no result. */
const results = list(struct({ offset: natural, isError: bool, text }))
/** `text` is JSON. */
const progress = list(struct({ offset: natural, text }))

const wireSettlement = variants({
  acknowledge: merged(ackFlags, noError),
  /** The leases expire `forMs` from now. */
  extend: merged(struct({ forMs: u32 }), noError),
  nack: struct({ afterMs: u32, error: text }),
  /** The delivery does not count as an attempt. */
  release: merged(noDuration, noError),
  /** The messages get no further attempt, and can be dead-lettered immediately. */
  reject: merged(noDuration, struct({ error: text, stack: text })),
  /** The messages were dead-lettered, and block their key or partition until they are redriven or discarded. */
  park: merged(noDuration, noError),
  /** A release with a delay. */
  postpone: merged(struct({ afterMs: u32 }), noError),
  acknowledgeEpoch: merged(noDuration, noError, struct({ logEpoch: natural })),
  acknowledgeResults: merged(noDuration, noError, struct({ logEpochs: list(natural, 1), results })),
  extendProgress: merged(struct({ forMs: u32 }), noError, struct({ progress })),
  acknowledgeDiscard: merged(noDuration, noError, struct({ logEpochs: list(natural, 1), results })),
})

type WireSettlement = Decoded<typeof wireSettlement>

/** `results` and `progress` refer to some of the settled messages. An extension with `progress` never shortens a lease. */
export type Settlement =
  | {
      readonly kind: 'acknowledge'
      readonly logEpoch?: number
      readonly results?: Decoded<typeof results>
      readonly mayWait?: true
      /** Discards the jobs that complete. */
      readonly discardsCompleted?: true
    }
  | { readonly kind: 'extend'; readonly forMs: number; readonly progress?: Decoded<typeof progress> }
  | Exclude<WireSettlement, { kind: `acknowledge${string}` | `extend${string}` }>

export const settlement = wireSettlement.map<Settlement>(fromWire, toWire)

function fromWire(wire: WireSettlement): Settlement {
  if (wire.kind === 'acknowledgeEpoch') return { kind: 'acknowledge', logEpoch: wire.logEpoch }
  if (wire.kind === 'extendProgress') return { ...wire, kind: 'extend' }
  if (wire.kind !== 'acknowledgeResults' && wire.kind !== 'acknowledgeDiscard') return wire
  const [logEpoch] = wire.logEpochs
  const ack = {
    kind: 'acknowledge',
    results: wire.results,
    ...(logEpoch !== undefined && { logEpoch }),
  } as const
  return wire.kind === 'acknowledgeDiscard' ? { ...ack, discardsCompleted: true } : ack
}

function toWire(value: Settlement): WireSettlement {
  if (value.kind === 'extend' && value.progress !== undefined)
    return { kind: 'extendProgress', forMs: value.forMs, progress: value.progress }
  if (value.kind !== 'acknowledge') return value
  const { logEpoch, discardsCompleted } = value
  if (value.results === undefined && discardsCompleted === undefined)
    return logEpoch === undefined ? value : { kind: 'acknowledgeEpoch', logEpoch }
  return {
    kind: discardsCompleted === true ? 'acknowledgeDiscard' : 'acknowledgeResults',
    logEpochs: logEpoch === undefined ? [] : [logEpoch],
    results: value.results ?? [],
  }
}
