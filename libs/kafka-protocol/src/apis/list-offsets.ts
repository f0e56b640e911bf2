import { defineApi } from '../api.js'
import { array, int8, int16, int32, int64, string, structs } from '../field.js'

/** Finds the offset at a timestamp, or the earliest or latest offset of a partition. */
export const LIST_OFFSETS = defineApi({
  key: 2,
  name: 'ListOffsets',
  versionMin: 0,
  versionMax: 7,
  flexibleVersionMin: 6,
  request: {
    replicaId: int32,
    isolationLevel: int8.since(2),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        currentLeaderEpoch: int32.since(4).default(-1),
        timestamp: int64,
        maxNumOffsets: int32.until(0).default(1),
      }),
    }),
  },
  response: {
    throttleTimeMs: int32.since(2),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
        oldStyleOffsets: array(int64).until(0),
        timestamp: int64.since(1).default(-1),
        offset: int64.since(1).default(-1),
        leaderEpoch: int32.since(4).default(-1),
      }),
    }),
  },
})
