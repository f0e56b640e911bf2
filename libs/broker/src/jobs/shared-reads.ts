import type { Task } from '@sluice/foundation'
import type { PartitionLeader } from '../replica/partition-replica.js'

type Store = PartitionLeader['replica']['outcomeMemory']['store']
type Read = ReturnType<Store['read']>

/** Per partition. The others wait here and not in the connection pool, where they could not be dropped. */
const READS_MAX = 2

const byLeader = new WeakMap<PartitionLeader, Map<string, Read>>()

/**
 * Reads stored outcomes for a list or a count. It joins an equal read that is in flight, such as that of an attempt that has
 * timed out, so the result can be older than the call.
 * @throws the abort reason of the task; any error of the database
 */
export async function sharedRead(
  leader: PartitionLeader,
  query: Parameters<Store['read']>[0],
  task: Task,
): Read {
  const reads = byLeader.get(leader) ?? new Map<string, Read>()
  byLeader.set(leader, reads)
  const key = JSON.stringify(query)
  while (!reads.has(key) && reads.size >= READS_MAX) {
    await Promise.race(reads.values()).catch(() => undefined)
    task.throwIfAborted()
  }
  if (!reads.has(key))
    reads.set(
      key,
      leader.replica.outcomeMemory.store.read(query).finally(() => reads.delete(key)),
    )
  return reads.get(key)!
}
