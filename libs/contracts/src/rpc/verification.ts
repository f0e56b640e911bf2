import { brokerRpc, emptyJson } from '../calls/define-rpc.js'
import * as json from '../calls/json-shape.js'

const scheduledKey = json.optional(json.pair(json.number, json.number))

/** The fields that every kind of difference has. */
export const REPAIR_STATUS = {
  /** True if there was no majority, so some of the listed brokers are probably intact. */
  isUndecided: json.optional(json.boolean),
  /** Why the difference is not being repaired. */
  failure: json.optional(json.string),
}

/** A difference between the replicas of a partition's state, or of the metadata. */
export const stateDifference = json.object({
  groupId: json.number,
  parts: json.array(json.string),
  /** The minority, or all compared brokers if there is no majority. */
  brokers: json.array(json.number),
  state: json.oneOf('repairing', 'repaired', 'no-majority'),
  ...REPAIR_STATUS,
  ageMs: json.figure,
})

/** RPCs that compare and repair the state of a Raft group's replicas. */
export const VERIFICATION_RPCS = {
  /** Hashes each part of the state once the replica has applied the log entry `index`. */
  STATE_DIGEST: brokerRpc({
    method: 420,
    retry: 'query',
    isCommonPath: true,
    request: json.object({
      groupId: json.natural,
      /** The version of the hashed form. A broker with another one rejects the request. */
      format: json.natural,
      index: json.natural,
      /** The dedup keys of earlier offsets are left out, because some replica has expired them. */
      keysFrom: json.optional(json.natural),
      /** No broker uses these two, but 0.10.0 requires them. Remove them in the release after 0.11.0. */
      keysAfter: json.optional(json.number),
      ticketsAfter: json.optional(json.number),
      /** Selects only a later page of a schedule log's index. */
      schedulesFrom: scheduledKey,
    }),
    response: json.object({
      /** By part. Absent if the replica has passed the index, has not reached it in time, or lacks selected keys. */
      digests: json.optional(json.record(json.string)),
      appliedIndex: json.natural,
      /** The lowest `keysFrom` that the replica can serve. */
      keysFrom: json.optional(json.natural),
      nextSchedules: scheduledKey,
      /** Set instead of the digests if stored rows have failed their proof. */
      damage: json.optional(json.string),
    }),
  }),
  /** Starts to replace the replica's state with that of one of the brokers `sources`. */
  STATE_REPAIR: brokerRpc({
    method: 421,
    retry: 'idempotent',
    request: json.object({ groupId: json.natural, sources: json.array(json.natural) }),
    response: emptyJson,
  }),
  /** Reads a page of a replica's index of a schedule log. There is no page if the index needs lost entries. */
  SCHEDULE_INDEX_READ: brokerRpc({
    method: 425,
    retry: 'query',
    request: json.object({ groupId: json.natural, from: scheduledKey }),
    response: json.object({
      page: json.optional(
        json.object({
          indexedTo: json.natural,
          leaderEpoch: json.natural,
          /** Record batches in base64. Their entries are the newest round, and then the messages. */
          batches: json.array(json.string),
          next: scheduledKey,
        }),
      ),
    }),
  }),
  /** Checks the stored state against its proofs, and starts the repair of any damage. */
  STATE_INSPECT: brokerRpc({
    method: 422,
    retry: 'idempotent',
    request: json.object({
      groupId: json.natural,
      /** Checks this slice of the broker's batches instead. */
      slice: json.optional(json.natural),
    }),
    response: json.object({ damage: json.array(json.string), nextSlice: json.optional(json.natural) }),
  }),
}
