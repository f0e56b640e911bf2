import { readBatchHeader, splitBatches } from '@sluice/domain'
import { asBuffer, delay } from '@sluice/foundation'
import { FETCH } from '@sluice/kafka-protocol'
import { persistently } from './failure.js'
import type { ProbedCluster } from './probed-cluster.js'

const TICK_MS = 200
const LAST_TICK_MS_MAX = 2000
const TICK = 'watched-tick'

/**
 * Runs a schedule in a topic, and reads the times of its releases from the ticks, because a burst also holds this thread. The returned
 * function deletes the schedule, and returns by how much the longest gap between two ticks exceeded the interval.
 */
export async function watchSchedule(cluster: ProbedCluster, topic: string): Promise<() => Promise<number>> {
  const schedule = { topic, schedule_id: TICK }
  const kafka = cluster.newKafkaClient()
  const [leader] = await kafka.leadersOf(topic)
  let fetchOffset = (await cluster.http.send('listPartitions', { topic })).partitions[0]!.end ?? 0
  await persistently(() =>
    cluster.http.send('setSchedule', { ...schedule, every_ms: TICK_MS, message: TICK }),
  )
  const watch = { isOver: false, tickAt: Date.now(), gapMsMax: 0 }
  const noteTick = (at: number): void => {
    watch.gapMsMax = Math.max(watch.gapMsMax, at - watch.tickAt)
    watch.tickAt = at
  }
  const read = async (): Promise<void> => {
    const topics = [{ topic, partitions: [{ fetchOffset, partitionMaxBytes: 2 ** 23 }] }]
    const { responses } = await kafka.send(leader!, FETCH, { maxWaitMs: 1000, minBytes: 1, topics })
    const { records, highWatermark } = responses[0]!.partitions[0]!
    const bytes = Buffer.concat(records)
    if (bytes.length === 0) return
    fetchOffset = highWatermark
    for (const batch of splitBatches(bytes).batches)
      if (asBuffer(batch).includes(TICK)) noteTick(readBatchHeader(batch).maxTimestamp)
  }
  void (async () => {
    while (!watch.isOver) await read().catch(() => delay(TICK_MS))
  })()
  return async () => {
    const endAt = Date.now()
    while (watch.tickAt < endAt - TICK_MS && Date.now() < endAt + LAST_TICK_MS_MAX) await delay(TICK_MS / 10)
    noteTick(endAt)
    watch.isOver = true
    kafka.close()
    const lateMs = Math.max(0, watch.gapMsMax - TICK_MS)
    await persistently(() => cluster.http.send('deleteSchedule', schedule))
    return lateMs
  }
}
