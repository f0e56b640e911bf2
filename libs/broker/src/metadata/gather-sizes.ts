import { type BrokerStatus, partitionSizes } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import type { BrokerPeers } from '../broker-peers.js'
import { peerStatus } from './peer-status.js'

/** Who takes longer is left out: plans are not held up for an estimate. */
const TIMEOUT_MS = 500

/** About how many bytes each partition has, by group, as far as its leader answers. Never rejects. */
export async function gatherSizes(parts: {
  readonly own: () => Promise<BrokerStatus>
  readonly others: readonly number[]
  readonly peers: Pick<BrokerPeers, 'link'>
}): Promise<ReadonlyMap<number, number>> {
  const tooLate = delay(TIMEOUT_MS).then((): never => {
    throw new BrokerError('TIMEOUT', 'the database of this broker does not answer')
  })
  const own = Promise.race([parts.own(), tooLate])
  const answers = await Promise.allSettled([
    own,
    ...parts.others.map((id) => peerStatus(parts.peers, id, TIMEOUT_MS)),
  ])
  return partitionSizes(answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : [])))
}
