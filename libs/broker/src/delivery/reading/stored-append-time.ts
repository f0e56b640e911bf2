import { logAppendTimeOf, offsetsIn } from '@sluice/domain'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import type { PartitionReader } from './partition-reader.js'

/** Returns the timestamp that a topic with `LogAppendTime` gave to a committed message, unless the message is deleted. */
export async function storedAppendTime(
  reader: PartitionReader,
  replica: PartitionReplica,
  offset: number,
): Promise<number | undefined> {
  if (!replica.rules.hasLogAppendTime || offset < replica.logStart) return undefined
  const range = await reader.read(replica, offset, {
    messagesMax: 1,
    bytesMax: 1,
    isWhole: true,
    readsUncommitted: true,
  })
  const batch = range?.batches.find((one) => offsetsIn(one, offset, offset + 1).length > 0)
  return batch && logAppendTimeOf(batch)
}
