import { CONSUMER_GROUP_HEARTBEAT, ErrorCode } from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'

/** Rejects the newer group protocol with an error. If its API were not advertised, librdkafka would wait silently. */
export const NEW_GROUP_PROTOCOL: Handler = handle(CONSUMER_GROUP_HEARTBEAT, () => ({
  errorCode: ErrorCode.UNSUPPORTED_VERSION,
  errorMessage: 'Sluice does not support group.protocol=consumer. Use group.protocol=classic.',
}))
