import {
  decodeFetchCall,
  decodeLeaseCall,
  decodeLeaseChosenCall,
  decodeProduceCall,
  decodeReleaseCall,
  decodeSeekCall,
  RpcMethod,
} from '@sluice/contracts'
import { readDedupEntries } from '@sluice/domain'

/**
 * By what the log names a call that failed: the ids of the clients' calls behind it. A batch holds messages of several calls,
 * each with an id of its own, which is that of the call where the call has a single message.
 */
export function loggedCall(method: number, payload: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    return { method, ...idsIn(method, payload) }
  } catch {
    // A payload that cannot be read is perhaps why the call failed.
    return { method }
  }
}

function idsIn(method: number, payload: Uint8Array): Readonly<Record<string, unknown>> {
  switch (method) {
    case RpcMethod.PRODUCE:
    case RpcMethod.PRODUCE_TO_LEADER:
      return { requestIds: readDedupEntries(decodeProduceCall(payload).batch).map(({ id }) => id) }
    case RpcMethod.FETCH:
      return { requestId: decodeFetchCall(payload).requestId }
    case RpcMethod.LEASE:
      return { requestId: decodeLeaseCall(payload).requestId }
    case RpcMethod.LEASE_CHOSEN:
      return { requestId: decodeLeaseChosenCall(payload).requestId }
    case RpcMethod.RELEASE:
      return { requestId: decodeReleaseCall(payload).requestId }
    case RpcMethod.SEEK:
      return { requestId: decodeSeekCall(payload).requestId }
    default:
      return {}
  }
}
