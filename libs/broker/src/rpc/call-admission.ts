import { type PartitionRpc, type Rpc, RPC } from '@sluice/contracts'
import { type Applicant, uint32At } from '@sluice/foundation'
import type { RpcCaller, RpcPeer } from '@sluice/rpc'

const WAITABLE = new Map(
  Object.entries<Rpc | PartitionRpc>(RPC).flatMap(([name, rpc]) =>
    rpc.isCommonPath === true ? [] : [[rpc.method, { name, rpc }] as const],
  ),
)

/**
 * Describes a request for admission, without decoding it. Partitions take turns, and so do the callers of other RPCs.
 * Returns `undefined` for the common path, and for an unknown method.
 */
export function applicantOf(
  method: number,
  payload: Uint8Array,
  peer: RpcPeer,
  caller: RpcCaller,
): Applicant | undefined {
  const waitable = WAITABLE.get(method)
  if (waitable === undefined) return undefined
  const { name: operation, rpc } = waitable
  if (!('isPartitionRpc' in rpc)) return { owner: peer.nodeId, operation, caller }
  const isParked = (): boolean => (rpc.waitMs?.(rpc.request.decode(payload).request) ?? 0) > 0
  return { owner: uint32At(payload, 0), operation, caller, isParked }
}
