import { TestCluster } from '@sluice/broker/testing'
import { decodeProduceCall, encodeProduceAnswer, RpcMethod } from '@sluice/contracts'
import { readBatchHeader } from '@sluice/domain'

/** A broker that takes every batch and forgets it, so that only the write manager in front of it works. */

const cluster = await TestCluster.start(1)
const ends = new Map<number, number>()
cluster.script = ({ method, payload }, next) => {
  // The cluster remembers its calls, for tests.
  cluster.calls.length = 0
  if (method !== RpcMethod.PRODUCE) return next()
  const { groupId, batch } = decodeProduceCall(payload)
  const baseOffset = ends.get(groupId) ?? 0
  const endOffset = baseOffset + readBatchHeader(batch).recordCount
  ends.set(groupId, endOffset)
  return encodeProduceAnswer({ baseOffset, endOffset, duplicate: false, durability: 'quorum' })
}
process.on('disconnect', () => process.exit(0))
process.send!({ port: cluster.addresses()[0]!.port, clusterId: cluster.clusterId })
