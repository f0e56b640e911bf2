import { type BrokerStatus, decodeJson, parseBrokerStatus, RpcMethod } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { BrokerPeers } from '../broker-peers.js'

/** Asks another broker for its status. @throws BrokerError, RpcError when it does not answer in time */
export async function peerStatus(
  peers: Pick<BrokerPeers, 'link'>,
  brokerId: number,
  timeoutMs: number,
): Promise<BrokerStatus> {
  const link = peers.link(brokerId)
  if (link === undefined)
    throw new BrokerError('BROKER_UNREACHABLE', `the address of broker ${brokerId} is not known`)
  const answer = await link.request(RpcMethod.BROKER_STATUS, new Uint8Array(0), { timeoutMs })
  return parseBrokerStatus(decodeJson(answer))
}
