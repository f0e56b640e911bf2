import { defineApi } from '../api.js'
import { int16, int32, int64, string, structs } from '../field.js'

/** Finds the end offset of a leader epoch, which a consumer uses to detect log truncation. */
export const OFFSET_FOR_LEADER_EPOCH = defineApi({
  key: 23,
  name: 'OffsetForLeaderEpoch',
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 4,
  request: {
    replicaId: int32.since(3).default(-2),
    topics: structs({
      topic: string,
      partitions: structs({
        partition: int32,
        currentLeaderEpoch: int32.since(2).default(-1),
        leaderEpoch: int32,
      }),
    }),
  },
  response: {
    throttleTimeMs: int32.since(2),
    topics: structs({
      topic: string,
      partitions: structs({
        errorCode: int16,
        partition: int32,
        leaderEpoch: int32.since(1).default(-1),
        endOffset: int64.default(-1),
      }),
    }),
  },
})
