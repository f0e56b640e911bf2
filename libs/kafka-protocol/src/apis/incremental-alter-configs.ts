import { defineApi } from '../api.js'
import { boolean, int8, int16, int32, string, structs } from '../field.js'

/** Changes individual settings of topics or brokers. */
export const INCREMENTAL_ALTER_CONFIGS = defineApi({
  key: 44,
  name: 'IncrementalAlterConfigs',
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 1,
  request: {
    resources: structs({
      resourceType: int8,
      resourceName: string,
      configs: structs({ name: string, configOperation: int8, value: string.nullable() }),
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
