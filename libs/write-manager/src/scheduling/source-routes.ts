import { type ClusterClient, topicNotFound } from '@sluice/broker-client'
import { API, pageOf } from '@sluice/contracts'
import { SCHEDULER_SOURCE } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { serve } from '@sluice/service'
import type { FastifyInstance } from 'fastify'

const TIME = { timeoutMs: 10_000 }

export function addSourceRoutes(
  app: FastifyInstance,
  { metadata, partitions: client }: Pick<ClusterClient, 'metadata' | 'partitions'>,
): void {
  /** Returns the partitions that may have source positions. */
  const partitionsOf = async (name: string): Promise<readonly PartitionInfo[]> => {
    await metadata.refresh()
    const { state } = metadata
    const topic = state.topic(name)
    if (topic === undefined) throw topicNotFound(name, 'topic')
    return topic.partitions.slice(0, topic.keyPartitions).concat(state.scheduleLog(name) ?? [])
  }

  serve(app, API.listSources, async ({ topic, ...page }) => {
    const stored = await Promise.all(
      (await partitionsOf(topic)).map(({ groupId }) => client.sources(groupId, undefined, TIME)),
    )
    const positions = new Map<string, number>()
    for (const { id, position } of stored.flat())
      if (!id.startsWith(SCHEDULER_SOURCE)) positions.set(id, Math.max(position, positions.get(id) ?? 0))
    const { rows, ...next } = pageOf([...positions.keys()].sort(), page, (id) => id)
    return { sources: rows.map((id) => ({ id, position: positions.get(id)! })), ...next }
  })

  serve(app, API.getSource, async ({ topic, sourceId }) => {
    const stored = (await partitionsOf(topic)).map(async (partition) =>
      (await client.sources(partition.groupId, undefined, TIME))
        .filter(({ id }) => id === sourceId && !id.startsWith(SCHEDULER_SOURCE))
        .map(({ position, token }) => ({
          ...(partition.topic === topic ? { partition: partition.name } : {}),
          position,
          token,
        })),
    )
    return { partitions: (await Promise.all(stored)).flat() }
  })

  serve(app, API.deleteSource, async ({ topic, sourceId }) => {
    await Promise.all(
      (await partitionsOf(topic)).map(({ groupId }) => client.removeSource(groupId, sourceId, TIME)),
    )
    return { message: `Topic ${topic} no longer has source ${sourceId}` }
  })
}
