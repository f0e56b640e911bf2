import { defineApi } from '../api.js'
import { int16, int32, string, structs } from '../field.js'

/** Removes a member from a group. From version 3, it removes several at once. */
export const LEAVE_GROUP = defineApi({
  key: 13,
  name: 'LeaveGroup',
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 4,
  request: {
    groupId: string,
    memberId: string.until(2),
    members: structs({ memberId: string, groupInstanceId: string.nullable() }).since(3),
  },
  response: {
    throttleTimeMs: int32.since(1),
    errorCode: int16,
    members: structs({ memberId: string, groupInstanceId: string.nullable(), errorCode: int16 }).since(3),
  },
})
