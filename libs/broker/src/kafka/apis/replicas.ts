import { Task } from '@sluice/foundation'
import { DESCRIBE_LOG_DIRS, ErrorCode, LIST_PARTITION_REASSIGNMENTS } from '@sluice/kafka-protocol'
import type { PartitionInfo } from '@sluice/metadata'
import { type DiskDirectories, fullestDisk } from '../../health/disk-space.js'
import { handle, type Handler } from '../handler.js'
import { attempt } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'

const DENIED = {
  errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  errorMessage: 'This request needs the scope view.',
}
/** Sizes that took longer than this to measure are reused for `REUSE_FACTOR` times as long as they took. */
const SLOW_MS = 100
const REUSE_FACTOR = 10

export function replicaHandlers(parts: KafkaParts, directories: DiskDirectories): readonly Handler[] {
  const measure = sharedSizes(parts)
  return [
    handle(DESCRIBE_LOG_DIRS, async (request, { access, tenant, signal }) => {
      if (!access.mayView) return DENIED
      const wanted = request.topics?.map(({ topic, partitions }) => ({
        name: topic,
        partitionIndexes: partitions,
      }))
      const result = await attempt(async () => {
        const [sizes, { totalBytes, freeBytes }] = await Promise.all([measure(), fullestDisk(directories)])
        await new Task('Kafka log directories', { owner: tenant, signal }).yield()
        const topics = describePartitions(
          parts,
          wanted ?? null,
          (one) => parts.replicas.get(one.groupId) && { partitionSize: sizes.get(one.groupId) ?? 0 },
        )
        return totalBytes === 0 ? { topics } : { topics, totalBytes, usableBytes: freeBytes }
      }, ErrorCode.KAFKA_STORAGE_ERROR)
      return { results: [{ logDir: directories.dataDirectory, ...result }] }
    }),
    handle(LIST_PARTITION_REASSIGNMENTS, async (request, { access }) => {
      if (!access.mayView) return DENIED
      return attempt(async () => {
        await parts.topics.refresh()
        return { topics: describePartitions(parts, request.topics, reassignmentOf) }
      })
    }),
  ]
}

function reassignmentOf({
  replicas,
  move,
}: PartitionInfo): Record<'replicas' | 'addingReplicas' | 'removingReplicas', readonly number[]> | undefined {
  if (move === undefined) return undefined
  const removingReplicas = replicas.filter((id) => !move.target.includes(id))
  const addingReplicas = move.target.filter((id) => !replicas.includes(id))
  return { replicas: [...move.target, ...removingReplicas], addingReplicas, removingReplicas }
}

/** Describes each wanted partition once, or with null, all partitions. It omits those without a description. */
function describePartitions<Fields extends object>(
  { topics }: KafkaParts,
  wanted: readonly { readonly name: string; readonly partitionIndexes: readonly number[] }[] | null,
  describe: (partition: PartitionInfo) => Fields | undefined,
): readonly { name: string; partitions: readonly (Fields & { partitionIndex: number })[] }[] {
  const named = new Set(
    wanted?.flatMap(({ name, partitionIndexes }) =>
      partitionIndexes.map((index) => topics.named(name)?.partitions[index]?.groupId),
    ),
  )
  return topics.all().flatMap((topic) => {
    const partitions = topic.partitions.flatMap((partition, partitionIndex) => {
      const fields = wanted === null || named.has(partition.groupId) ? describe(partition) : undefined
      return fields === undefined ? [] : [{ ...fields, partitionIndex }]
    })
    return partitions.length === 0 ? [] : [{ name: topic.name, partitions }]
  })
}

/** Returns a function that measures this broker's replicas, by Raft group id. Concurrent requests share a measurement. */
function sharedSizes({ stores, replicas, clock }: KafkaParts): () => Promise<ReadonlyMap<number, number>> {
  let latest: Promise<ReadonlyMap<number, number>> | undefined
  let expiresAtMs = 0
  const measure = async (): Promise<ReadonlyMap<number, number>> => {
    const startedMs = clock.monotonic()
    expiresAtMs = Infinity
    try {
      const sizes = new Map(
        Array.from(replicas.all(), ({ info, pendingBytes }) => [info.groupId as number, pendingBytes]),
      )
      const stored = new Map([
        ...(await stores.batches.retainedBytes()),
        ...(await stores.batches.compactedBytes()),
      ])
      for (const [raftGroupId, bytes] of sizes) sizes.set(raftGroupId, bytes + (stored.get(raftGroupId) ?? 0))
      const tookMs = clock.monotonic() - startedMs
      expiresAtMs = tookMs > SLOW_MS ? startedMs + REUSE_FACTOR * tookMs : 0
      return sizes
    } catch (error) {
      expiresAtMs = 0
      throw error
    }
  }
  return () => {
    if (latest === undefined || clock.monotonic() >= expiresAtMs) latest = measure()
    return latest
  }
}
