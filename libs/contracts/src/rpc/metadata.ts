import { brokerRpc, emptyJson, noBytes } from '../calls/define-rpc.js'
import type { Decoded } from '../calls/field.js'
import * as json from '../calls/json-shape.js'
import { chunkWith, SNAPSHOT_META } from './copies.js'
import { permits } from './groups.js'
import { acceptedJumps } from './node.js'

const chunkCall = json.object({
  /** The snapshot to continue reading. If the broker does not have it, the response begins another one. */
  snapshot: json.optional(json.string),
  chunk: json.natural,
  /** The lowest Raft log index that another snapshot may have. */
  indexMin: json.natural,
})
export type MetadataChunkCall = json.Of<typeof chunkCall>

const chunk = chunkWith(json.object({ snapshot: json.string, isLast: json.boolean, ...SNAPSHOT_META }))
export type MetadataChunk = Decoded<typeof chunk>

/** Ids, each with the time of its last activity. */
const seen = json.optional(json.array(json.pair(json.positive, json.natural)))
/** `now` is the sender's time, which may differ from the receiver's. */
const activityReport = json.object({
  now: json.optional(json.natural),
  producers: seen,
  consumers: seen,
  brokers: seen,
})
export type ActivityReport = json.Of<typeof activityReport>

const rateSharesCall = json.object({
  /** Identifies the reporting process. */
  manager: json.string,
  /** Only managers of one kind share a rate. */
  component: json.string,
  /** The id of each access key, with a positive number that is proportional to its recent requests. */
  demands: json.array(json.pair(json.string, json.figure)),
})
export type RateSharesCall = json.Of<typeof rateSharesCall>

const sharedPermitsCall = json.object({
  consumerIds: json.array(json.natural),
  perSecond: json.number,
  count: json.natural,
  batchSize: json.positive,
  /** The number of permits to return first. */
  unused: json.natural,
})
export type SharedPermitsCall = json.Of<typeof sharedPermitsCall>

/** The cluster time at which a broker responded, and for how long it had held the request. */
const responseTime = json.object({
  now: json.number,
  heldMs: json.nonNegative,
  /** A clock jump that is in doubt. */
  jumpMs: json.optional(json.number),
  jumps: json.optional(acceptedJumps),
})
export type ResponseTime = json.Of<typeof responseTime>

/** Commands and snapshots are opaque here, because this package cannot import `@sluice/metadata`, which parses them. */
export const METADATA_RPCS = {
  META_PROPOSE: brokerRpc({
    method: 10,
    retry: 'once',
    metricLabel: 'meta_propose',
    request: json.opaque,
    response: json.object({ version: json.natural, result: json.record(json.opaque) }),
  }),
  /** A long poll for the commands after the version `from`. */
  META_FOLLOW: brokerRpc({
    method: 11,
    retry: 'query',
    isCommonPath: true,
    request: json.object({
      from: json.natural,
      waitMs: json.nonNegative,
      /** How long the broker may batch further changes after the first. */
      gatherMs: json.optional(json.nonNegative),
      /** Always true, because only 0.10.0 reads this. Remove it in the release after 0.11.0. */
      readsChunks: json.optional(json.boolean),
    }),
    response: json.object({
      /** The broker no longer has the log entries. */
      needsSnapshot: json.optional(json.boolean),
      entries: json.array(json.pair(json.natural, json.opaque)),
      /** The log index up to which this response and the earlier ones are complete. */
      version: json.natural,
      /** Absent until the broker has agreed on the time with its peers. */
      time: json.optional(responseTime),
      /** The broker's disk delays its updates, so another broker is a better source. */
      isLagging: json.optional(json.boolean),
    }),
  }),
  META_VERSION: brokerRpc({
    method: 12,
    retry: 'query',
    isCommonPath: true,
    request: noBytes,
    response: json.object({ version: json.natural, time: json.optional(responseTime) }),
  }),
  META_CHUNK: brokerRpc({ method: 100, retry: 'query', request: chunkCall, response: chunk }),
  ACTIVITY: brokerRpc({
    method: 22,
    retry: 'idempotent',
    isCommonPath: true,
    request: activityReport,
    response: emptyJson,
  }),
  /** Returns the manager's share of each key's rate, from 0 to 1. */
  RATE_SHARES: brokerRpc({
    method: 59,
    retry: 'query',
    isCommonPath: true,
    request: rateSharesCall,
    response: json.array(json.figure),
  }),
  SHARED_PERMITS: brokerRpc({
    method: 213,
    retry: 'query',
    isCommonPath: true,
    request: sharedPermitsCall,
    response: permits,
  }),
}
