import { defineApi } from '../api.js'
import { bigInt64, int16, int32, string } from '../field.js'

/** Assigns an id and an epoch to an idempotent producer. */
export const INIT_PRODUCER_ID = defineApi({
  key: 22,
  name: 'InitProducerId',
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 2,
  request: {
    transactionalId: string.nullable(),
    transactionTimeoutMs: int32,
    producerId: bigInt64.since(3).default(-1n),
    producerEpoch: int16.since(3).default(-1),
  },
  response: {
    throttleTimeMs: int32,
    errorCode: int16,
    producerId: bigInt64.default(-1n),
    producerEpoch: int16,
  },
})
