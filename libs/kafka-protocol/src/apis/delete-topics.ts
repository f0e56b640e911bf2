import { defineApi } from '../api.js'
import { array, int16, int32, string, structs, uuid } from '../field.js'

/** Deletes topics by name or, in version 6, by id. */
export const DELETE_TOPICS = defineApi({
  key: 20,
  name: 'DeleteTopics',
  versionMin: 0,
  versionMax: 6,
  flexibleVersionMin: 4,
  request: {
    topics: structs({ name: string.nullable(), topicId: uuid }).since(6),
    topicNames: array(string).until(5),
    timeoutMs: int32,
  },
  response: {
    throttleTimeMs: int32.since(1),
    responses: structs({
      name: string.nullable({ since: 6 }).default(''),
      topicId: uuid.since(6),
      errorCode: int16,
      errorMessage: string.since(5).nullable(),
    }),
  },
})
