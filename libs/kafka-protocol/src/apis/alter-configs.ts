import { defineApi } from '../api.js'
import { boolean, int8, int16, int32, string, structs } from '../field.js'

/** Replaces all settings of topics or brokers. */
export const ALTER_CONFIGS = defineApi({
  key: 33,
  name: 'AlterConfigs',
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 2,
  request: {
    resources: structs({
      resourceType: int8,
      resourceName: string,
      configs: structs({ name: string, value: string.nullable() }),
    }),
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: int32,
    responses: structs({
      errorCode: int16,
      errorMessage: string.nullable(),
      resourceType: int8,
      resourceName: string,
    }),
  },
})
