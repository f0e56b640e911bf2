import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import type { Violation } from '../../workload/history.js'
import type { Scenario } from '../simulate/scenario.js'
import { checkExits, fillSegment, startCluster } from './cluster-scenario.js'

const MIB = 1024 * 1024
const VALUE = 'x'.repeat(1000)
const PUBLISH_MS = 100
const POLL_MS = 1000
const CATCH_UP_LIMIT_MS = 60_000
/** A snapshot takes several transactions to install, so the leader checks its log's size meanwhile. */
const SLOW_DATABASE_MS = 200
/** Long enough for the leader to flush and truncate its log, so that new replicas need a snapshot. */
const HEAD_START_MS = 3000

/**
 * Each episode adds replicas with slow databases to a busy partition, while the write-ahead log is above its size
 * limit. They must catch up although the publishing continues.
 */
export const replicaCatchUp: Scenario = async (world, context) => {
  const cluster = await startCluster(world, context, {
    readManagers: 1,
    env: { BROKER_LOG_BYTES: String(MIB) },
  })
  const sluice = new Sluice(cluster.url)
  // The second segment alone is larger than the limit.
  await fillSegment(sluice, cluster)
  const violations: Violation[] = []
  let episodes = 0
  for (; episodes < context.episodes && violations.length === 0; episodes++) {
    const topic = `busy-${episodes}`
    await sluice.request('POST', '/topics', { topic, partitions: 1, replication_factor: 1 })
    const { replicas } = await sluice.request('GET', `/topics/${topic}`)
    const [leader] = (replicas as { brokers: number[] }[])[0]!.brokers
    for (const { id, database } of cluster.brokers)
      database.latencyMs = id === leader ? 1 : SLOW_DATABASE_MS * (1 + world.random.next())
    const publishes: Promise<unknown>[] = []
    const publishing = setInterval(() => publishes.push(sluice.publish(topic, VALUE)), PUBLISH_MS)
    await delay(HEAD_START_MS)
    context.say(`adding replicas to ${topic}`)
    await sluice.request('PATCH', `/topics/${topic}`, { replication_factor: 3 })
    if (!(await settlesInTime(sluice, topic)))
      violations.push({
        check: 'catch-up',
        detail: `the new replicas of ${topic} did not catch up in ${CATCH_UP_LIMIT_MS} ms`,
      })
    clearInterval(publishing)
    await Promise.all(publishes)
    violations.push(...cluster.inconsistencies())
  }
  return { violations: [...violations, ...checkExits(cluster)], episodes }
}

async function settlesInTime(sluice: Sluice, topic: string): Promise<boolean> {
  for (const end = performance.now() + CATCH_UP_LIMIT_MS; performance.now() < end;) {
    if ((await sluice.request('GET', `/topics/${topic}`))['replication_settled'] === true) return true
    await delay(POLL_MS)
  }
  return false
}
