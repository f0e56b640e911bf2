import { defineApi } from '../api.js'
import { array, int16, int32, int8, string, structs, uuid } from '../field.js'

/** The heartbeat of the newer group protocol (KIP-848). The response can only report an error, without an assignment. */
export const CONSUMER_GROUP_HEARTBEAT = defineApi({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 0,
  request: {
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    instanceId: string.nullable(),
    rackId: string.nullable(),
    rebalanceTimeoutMs: int32.default(-1),
    subscribedTopicNames: array(string).nullable(),
    subscribedTopicRegex: string.since(1).nullable(),
    serverAssignor: string.nullable(),
    topicPartitions: structs({ topicId: uuid, partitions: array(int32) }).nullable(),
  },
  response: {
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: string.nullable(),
    memberId: string.nullable(),
    memberEpoch: int32,
    heartbeatIntervalMs: int32,
    // A struct that is null is encoded as −1.
    assignment: int8.default(-1),
  },
})
