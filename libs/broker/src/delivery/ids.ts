import { randomId } from '@sluice/foundation'

export function consumerKey(raftGroupId: number, consumerId: number): string {
  return `${raftGroupId}/${consumerId}`
}

/** Returns a request id for an operation that belongs to no client request. */
export function unusedRequestId(): string {
  return randomId()
}
