import { delay, type Random } from '@sluice/foundation'
import { eventually } from '@sluice/foundation/testing'
import { Api, type Reply, retriableAs } from '../../harness/api.js'
import { FrameClient, parseResponseBody } from '../../harness/frame-client.js'
import type { SimulatedCluster } from '../../simulation/simulated-cluster.js'
import type { SimulatedService } from '../../simulation/simulated-service.js'
import type { World } from '../../simulation/world/world.js'
import type { Violation } from '../../workload/history.js'
import { newRequestId } from '../../workload/request-outcome.js'
import type { Scenario } from '../simulate/scenario.js'
import { checkExits, isolate, startCluster } from './cluster-scenario.js'

const TRANSPORTS = ['HTTP', 'the connection'] as const
/** A response that is lost with its load balancer causes no requeue, and the others do. */
const CUTS = ['during its lookup', 'before its response', 'with its load balancer'] as const
const REQUEUES = ['before the retry', 'after the retry', 'after the next request'] as const
const ELECTIONS = ['never', 'before the retry', 'after the retry'] as const

/** What happens to the first attempt of a consume request, and when its requeue and a new leader arrive. */
export interface RetryPlan {
  readonly transport: (typeof TRANSPORTS)[number]
  readonly cut: (typeof CUTS)[number]
  readonly requeue: (typeof REQUEUES)[number]
  readonly election: (typeof ELECTIONS)[number]
}

export const RETRY_PLANS: readonly RetryPlan[] = TRANSPORTS.flatMap((transport) =>
  CUTS.flatMap((cut) =>
    (cut === 'with its load balancer' ? REQUEUES.slice(0, 1) : REQUEUES).flatMap((requeue) =>
      ELECTIONS.map((election) => ({ transport, cut, requeue, election })),
    ),
  ),
)

/** The values in the first partitions. The others stay empty. */
export const PUBLISHED = [
  ['a1', 'a2', 'a3'],
  ['b1', 'b2', 'b3'],
] as const

const CONSUME = '/consumer/consume'
/** Each failed lookup causes a requeue, and Node warns of more than ten waits on one signal. */
const PARTITIONS = 12
const AHEAD_MS = 45_000
const ROUND_TRIP_MS = 200
/** Long enough for a load balancer to mark a manager as down, or for a read manager to reconnect and requeue. */
const SETTLE_MS = 6000
/** Long enough for a lookup and then a requeue to time out. */
const OUTAGE_MS = 8000
const RETRY_LIMIT_MS = 20_000

type Send = (key: string) => Promise<Reply>

interface Client {
  readonly send: Send
  readonly close: () => void
}

/**
 * A consume request with `ack: auto` is cut off at a load balancer whose clock is ahead, and is retried at another one.
 * In each episode, the consumer must receive every message once and in order.
 */
export const consumeRetries: Scenario = async (world, context) => {
  const cluster = await startCluster(world, context, { loadBalancers: 2 })
  const violations: Violation[] = []
  let episodes = 0
  for (; episodes < context.episodes && violations.length === 0; episodes++) {
    const plan = RETRY_PLANS[world.random.below(RETRY_PLANS.length)]!
    context.say(JSON.stringify(plan))
    const received = await playRetry(world, cluster, plan)
    const detail = `the consumer received ${JSON.stringify(received)} with ${JSON.stringify(plan)}`
    const values = received.flat()
    if (new Set(values).size < values.length) violations.push({ check: 'consumer-went-back', detail })
    else if (values.join() !== PUBLISHED.flat().join()) violations.push({ check: 'consumer-skipped', detail })
  }
  return { violations: [...violations, ...checkExits(cluster)], episodes }
}

/** Plays a plan on a new topic, and returns the values that the consumer received from each partition. */
export async function playRetry(
  world: World,
  cluster: SimulatedCluster,
  plan: RetryPlan,
): Promise<readonly (readonly string[])[]> {
  const cleanups: (() => void)[] = []
  try {
    const values = await receive(world, cluster, plan, cleanups)
    return PUBLISHED.map((own: readonly string[]) => values.filter((value) => own.includes(value)))
  } finally {
    for (const cleanup of cleanups) cleanup()
  }
}

async function receive(
  world: World,
  cluster: SimulatedCluster,
  plan: RetryPlan,
  cleanups: (() => void)[],
): Promise<readonly string[]> {
  const { network, random, current } = world
  const [ahead, correct] = cluster.loadBalancers as [SimulatedService, SimulatedService]
  const [first, second] = cluster.readManagers as [SimulatedService, SimulatedService]
  const cut = (from: { name: string }, to: { name: string }): (() => void) =>
    network.impair(from.name, to.name, { isCut: true })
  const request = await prepareTopic(correct, random)
  await restartAhead(world, cluster, ahead, correct)
  // Each load balancer is left with one read manager.
  cleanups.push(cut(ahead, second), cut(correct, first))
  await delay(SETTLE_MS)

  const key = newRequestId(random)
  const leaving = await openClient(plan, ahead, request)
  let healBrokers = plan.cut === 'during its lookup' ? isolate(world, cluster, first) : undefined
  const healResponse = plan.cut === 'with its load balancer' ? cut(ahead, current) : cut(first, ahead)
  leaving.send(key).catch(() => undefined)
  await delay(ROUND_TRIP_MS)
  healBrokers ??= isolate(world, cluster, first)
  if (plan.cut !== 'before its response') ahead.kill()
  leaving.close()
  await delay(ROUND_TRIP_MS)
  healResponse()

  const reach = async (moment: RetryPlan['requeue']): Promise<void> => {
    if (plan.election === moment) await restartBrokers(cluster)
    if (plan.requeue !== moment) return
    await delay(OUTAGE_MS)
    healBrokers()
    await delay(SETTLE_MS)
  }
  const client = await openClient(plan, correct, request)
  cleanups.push(healBrokers, client.close)
  const values: string[] = []
  const consume = async (id = newRequestId(random)): Promise<number> => {
    const messages = await eventually(async () => {
      const { status, body } = await client.send(id)
      if (status !== 200) throw new Error(`the consume request failed: ${JSON.stringify(body)}`)
      return body['messages'] as readonly { readonly message: string }[]
    }, RETRY_LIMIT_MS)
    values.push(...messages.map(({ message }) => message))
    return messages.length
  }
  await reach('before the retry')
  await consume(key)
  await reach('after the retry')
  await consume()
  await reach('after the next request')
  while ((await consume()) > 0);
  return values
}

/** Publishes `PUBLISHED` to a new topic, and returns the body of a new consumer's requests. */
async function prepareTopic({ port }: SimulatedService, random: Random): Promise<object> {
  const api = new Api(port)
  const topic = `topic-${newRequestId(random)}`
  await api.must('POST', '/topics', { topic_name: topic, partitions: PARTITIONS })
  const producerId = await api.registerProducer(topic)
  for (const [i, values] of PUBLISHED.entries())
    await api.must('POST', '/producer/produce', {
      producer_id: producerId,
      topic_name: topic,
      messages: values.map((message) => ({ message, partition: `${topic}.${i + 1}` })),
    })
  const consumerId = await api.registerConsumer(topic)
  api.close()
  return { consumer_id: consumerId, topic_name: topic, max_messages: 1 }
}

/**
 * Restarts a load balancer with a clock that is ahead of the other's. It receives a request while no read manager can
 * report the cluster time, so it numbers its attempts by that clock.
 */
async function restartAhead(
  { network }: World,
  cluster: SimulatedCluster,
  ahead: SimulatedService,
  correct: SimulatedService,
): Promise<void> {
  ahead.kill()
  ahead.clockOffsetMs = correct.clockOffsetMs + AHEAD_MS
  const heals = cluster.readManagers.map(({ name }) => network.impair(ahead.name, name, { isCut: true }))
  ahead.start()
  await delay(SETTLE_MS)
  const api = new Api(ahead.port)
  await api.post(CONSUME, {})
  for (const heal of heals) heal()
  await cluster.untilReady([ahead])
  await delay(SETTLE_MS)
  api.close()
}

/** Every partition gets a new leader, which has none of the previous one's fences. */
async function restartBrokers(cluster: SimulatedCluster): Promise<void> {
  for (const broker of cluster.brokers) broker.kill()
  for (const broker of cluster.brokers) broker.start()
  await cluster.untilReady(cluster.brokers)
}

async function openClient(
  { transport }: RetryPlan,
  { port }: SimulatedService,
  request: object,
): Promise<Client> {
  const body = JSON.stringify(request)
  if (transport === 'HTTP') {
    const api = new Api(port)
    return { send: (key) => api.raw('POST', CONSUME, body, retriableAs(key)), close: () => api.close() }
  }
  const frames = await FrameClient.open(port)
  let lastId = 0
  const send: Send = async (key) => {
    const frame = { id: ++lastId, path: CONSUME, isRetry: true, key, body: Buffer.from(body) } as const
    const response = await frames.request(frame)
    if (response.kind !== 'response') throw new Error('the load balancer asked for HTTP')
    return { status: response.status, body: parseResponseBody(response.body) }
  }
  return { send, close: () => frames.close() }
}
