import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import type { SimulatedBroker } from '../../simulation/simulated-broker.js'
import type { Violation } from '../../workload/history.js'
import type { Scenario } from '../simulate/scenario.js'
import { checkExits, isolate, startCluster } from './cluster-scenario.js'

const TOPIC = 'jobs'
const LEASE_MS = 20_000
const JUMP_MS = 3_600_000
const IDLE_MS_MIN = 1000
const IDLE_MS_MAX = 60_000
const POLL_MS = 500
const RECOVERY_LIMIT_MS = 120_000

interface Lease {
  readonly ackId: string
  /** The lease began between these two times. */
  readonly askedMs: number
  readonly atMs: number
}

/**
 * A clock jump leaves a partition's log an hour ahead of every clock. In each episode, a worker then holds a lease
 * while the leadership moves away and back, and a second worker must not receive the message before the lease expires.
 */
export const leasesAfterClockJump: Scenario = async (world, context) => {
  const cluster = await startCluster(world, context, { readManagers: 1 })
  const sluice = new Sluice(cluster.url)
  await sluice.createTopic(TOPIC, { partitions: 1 })
  const group = await sluice.request('POST', '/consumer/register', {
    topic: TOPIC,
    group: 'workers',
    ack: 'each',
    lease_ms: LEASE_MS,
    deliveries_max: 100,
  })
  const consumer = { topic: TOPIC, consumer_id: group['consumer_id'] }
  const findLeader = (): Promise<SimulatedBroker> =>
    eventually(async () => {
      const { partitions } = await sluice.request('GET', `/topics/${TOPIC}/partitions`)
      const leader = cluster.brokers.find(({ id }) => id === (partitions as { leader?: number }[])[0]!.leader)
      if (leader === undefined) throw new Error('the partition has no leader')
      return leader
    }, RECOVERY_LIMIT_MS)
  const lease = (): Promise<Lease> =>
    eventually(async () => {
      const askedMs = performance.now()
      const { messages } = await sluice.request('POST', '/consumer/consume', {
        ...consumer,
        max_messages: 1,
        wait_ms: POLL_MS,
      })
      const [message] = messages as { ack_id: string }[]
      if (message === undefined) throw new Error('the message was not delivered')
      return { ackId: message.ack_id, askedMs, atMs: performance.now() }
    }, RECOVERY_LIMIT_MS)

  await cluster.setClocks(JUMP_MS)
  await sluice.publish(TOPIC, 'first')
  await cluster.setClocks(0)

  const violations: Violation[] = []
  let episodes = 0
  for (; episodes < context.episodes && violations.length === 0; episodes++) {
    await delay(IDLE_MS_MIN + world.random.below(IDLE_MS_MAX))
    const leader = await findLeader()
    context.say(`${leader.name} is isolated`)
    const heal = isolate(world, cluster, leader)
    const first = await lease()
    heal()
    const second = await lease()
    const heldMs = Math.ceil(second.atMs - first.askedMs)
    context.say(`the message was redelivered after ${heldMs} ms`)
    if (heldMs < LEASE_MS)
      violations.push({
        check: 'lease-shared',
        detail: `a second worker received the message ${heldMs} ms into a lease of ${LEASE_MS} ms`,
      })
    await sluice.request('POST', '/consumer/ack', { ...consumer, ack_ids: [second.ackId] })
    await sluice.publish(TOPIC, 'next')
    violations.push(...cluster.inconsistencies())
  }
  return { violations: [...violations, ...checkExits(cluster)], episodes }
}
