import { defineApi } from '../api.js'
import { array, boolean, int8, int16, int32, string, structs, uuid } from '../field.js'

/** Creates topics. From version 5, the response reports their settings. */
export const CREATE_TOPICS = defineApi({
  key: 19,
  name: 'CreateTopics',
  versionMin: 0,
  versionMax: 7,
  flexibleVersionMin: 5,
  request: {
    topics: structs({
      name: string,
      numPartitions: int32,
      replicationFactor: int16,
      assignments: structs({ partitionIndex: int32, brokerIds: array(int32) }),
      configs: structs({ name: string, value: string.nullable() }),
    }),
    timeoutMs: int32.default(60_000),
    validateOnly: boolean.since(1),
  },
  response: {
    throttleTimeMs: int32.since(2),
    topics: structs({
      name: string,
      topicId: uuid.since(7),
      errorCode: int16,
      errorMessage: string.since(1).nullable(),
      numPartitions: int32.since(5).default(-1),
      replicationFactor: int16.since(5).default(-1),
      configs: structs({
        name: string,
        value: string.nullable(),
        readOnly: boolean,
        configSource: int8.default(-1),
        isSensitive: boolean,
      })
        .since(5)
        .nullable()
        .default([]),
    }),
  },
})
