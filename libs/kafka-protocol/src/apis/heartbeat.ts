import { defineApi } from '../api.js'
import { int16, int32, string } from '../field.js'

/** Keeps a member's session alive, and tells the member when a rebalance starts. */
export const HEARTBEAT = defineApi({
  key: 12,
  name: 'Heartbeat',
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: string.since(3).nullable(),
  },
  response: {
    throttleTimeMs: int32.since(1),
    errorCode: int16,
  },
})
