import { defineApi } from '../api.js'
import { bytes, int16, int32, string, structs } from '../field.js'

/** Distributes the group leader's assignments to the members. */
export const SYNC_GROUP = defineApi({
  key: 14,
  name: 'SyncGroup',
  versionMin: 0,
  versionMax: 5,
  flexibleVersionMin: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: string.since(3).nullable(),
    protocolType: string.since(5).nullable(),
    protocolName: string.since(5).nullable(),
    assignments: structs({ memberId: string, assignment: bytes }),
  },
  response: {
    throttleTimeMs: int32.since(1),
    errorCode: int16,
    protocolType: string.since(5).nullable(),
    protocolName: string.since(5).nullable(),
    assignment: bytes,
  },
})
