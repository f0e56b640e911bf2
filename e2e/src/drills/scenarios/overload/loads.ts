import { Sluice } from '@sluice/client'
import type { SimulatedBroker } from '../../../simulation/simulated-broker.js'
import type { SimulatedCluster } from '../../../simulation/simulated-cluster.js'
import type { SimulatedService } from '../../../simulation/simulated-service.js'
import type { World } from '../../../simulation/world/world.js'
import type { Violation } from '../../../workload/history.js'
import { pick } from '../../pick.js'
import { OVERLOAD_FACTOR } from './checks.js'
import { readLeaders } from './leaders.js'
import type { Ledger } from './ledger.js'
import { type Queues, times } from './queues.js'
import type { Request } from './round.js'

export interface Stage {
  readonly world: World
  readonly cluster: SimulatedCluster
  readonly admin: Sluice
  readonly ledger: Ledger
  readonly queues: Queues
}

interface Clients {
  readonly requests: readonly Request[]
  /** The least time between two requests of one client. */
  readonly pauseMs?: number
  /** The number of workers that start and stop with these clients. */
  readonly workerCount?: number
  close?(): Promise<unknown>
}

/** One kind of client, on a cluster in which one resource is scarce. */
export interface Load {
  /** The search for the load that fits starts here. */
  readonly clientsMin: number
  readonly clientsMax?: number
  /** True if the scarce resource is a core, for which every client waits in the same queue. */
  readonly delaysOthers?: boolean
  /** It is killed when the overload begins, and restarted when it ends. */
  readonly victim?: SimulatedBroker
  /** They are deleted after the episode. */
  readonly topics?: readonly string[]
  readonly violations?: readonly Violation[]
  connect(count: number): Clients
  /** Makes the resource plentiful again. */
  release?(): unknown
}

const CROWD = 500
/** The whole crowd waits before the overload ends. */
const WORKER_START_MS = 0.8
const CROWDED_QUEUES = 20
const JOB_PAUSE_MS = 500
const DOCUMENT = { sizeBytes: 100_000, count: 60, perRead: 10 }
const READ_MEGABITS = 150
const BURST = { sizeBytes: 1_000_000, topics: 16, megabits: 50 }
/** A slower core gets fewer connections, so that a turn of its event loop takes as long as on a real one. */
const FLOOD = { topics: 16, connectionsPerCore: 2000 }
/** A core is slowed down until it has as much idle work as a real one with this many queues. */
const QUEUES_PER_CORE = 20_000
const SLOWDOWN_MAX = 40

export const LOADS: Readonly<Record<string, (stage: Stage) => Load | Promise<Load>>> = {
  waiters,
  reads,
  burst,
  flood,
  failover,
}

export function parseLoads(text: string): readonly string[] {
  const known = Object.keys(LOADS)
  if (text === '') return known
  const unknown = text.split(',').find((name) => !known.includes(name))
  if (unknown !== undefined) throw new Error(`unknown load ${unknown}; known: ${known.join(', ')}`)
  return text.split(',')
}

/** A crowd of workers waits for a steady trickle of jobs. Waiting saturates nothing, so the search has an upper end. */
function waiters({ cluster, queues }: Stage): Load {
  const names = queues.names.slice(0, CROWDED_QUEUES)
  return {
    clientsMin: CROWD,
    clientsMax: CROWD,
    connect(count) {
      const sluice = new Sluice(cluster.url)
      const stopWorkers = queues.startWorkers(
        times(count, (index) => names[index % names.length]!),
        count * WORKER_START_MS,
      )
      return {
        requests: names.map((name) => () => queues.runJob(sluice, name)),
        pauseMs: JOB_PAUSE_MS,
        workerCount: count,
        close: () => Promise.all([sluice.close(), stopWorkers()]),
      }
    },
  }
}

/** Each client reads a backlog over HTTP, a megabyte at a time, through a slow link from the brokers to the read manager. */
async function reads({ world, cluster, admin, ledger }: Stage): Promise<Load> {
  const topic = 'documents'
  await admin.createTopic(topic, { partitions: 1 })
  for (let index = 0; index < DOCUMENT.count; index++) await ledger.publish(admin, topic, DOCUMENT)
  const violations: Violation[] = []
  let groupCount = 0
  const post = async <T>(path: string, body: object): Promise<T> => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' } }
    const response = await fetch(cluster.url + path, { ...init, body: JSON.stringify({ topic, ...body }) })
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
    return (await response.json()) as T
  }
  const reader = (): Request => {
    let consumer: { readonly consumer_id: number } | undefined
    const offsets = new Set<number>()
    return async () => {
      // No lease expires, so no message may arrive twice.
      const options = { ack: 'each', start: 'earliest', lease_ms: 3_600_000 }
      consumer ??= await post<{ consumer_id: number }>('/consumer/register', {
        group: `reader-${groupCount++}`,
        ...options,
      })
      for (let left = DOCUMENT.perRead; left > 0;) {
        const { messages } = await post<{ messages: readonly { offset: number }[] }>('/consumer/consume', {
          consumer_id: consumer.consumer_id,
          max_messages: left,
          wait_ms: 5000,
        })
        for (const { offset } of messages) {
          if (offsets.has(offset))
            violations[0] ??= {
              check: 'message-duplicated',
              detail: `a reader received offset ${offset} twice`,
            }
          offsets.add(offset)
        }
        if (messages.length === 0 || offsets.size === DOCUMENT.count) {
          consumer = undefined
          offsets.clear()
          if (messages.length === 0) throw new Error('a reader received nothing, although it has a backlog')
          return
        }
        left -= messages.length
      }
    }
  }
  return {
    clientsMin: 6,
    topics: [topic],
    violations,
    connect: (count) => ({ requests: times(count, reader) }),
    release: world.network.limitBandwidth(
      namesOf(cluster.brokers),
      namesOf(cluster.readManagers),
      READ_MEGABITS,
    ),
  }
}

/** Each client publishes large messages, and all links between brokers are slow. One broker leads their topics, which keeps the data small. */
async function burst({ world, cluster, admin, ledger }: Stage): Promise<Load> {
  const { brokers } = cluster
  const topics = times(BURST.topics * brokers.length, (index) => `bulk-${index}`)
  for (const topic of topics) await admin.createTopic(topic, { partitions: 1 })
  for (const topic of topics) await ledger.publish(admin, topic)
  const leaders = (await readLeaders(brokers)).brokers
  const leader = leaders.get(`${pick(world.random, topics)}.1`)
  const led = topics.filter((topic) => leaders.get(`${topic}.1`) === leader)
  const heals = brokers.flatMap((from) =>
    brokers.flatMap((to) =>
      from === to ? [] : world.network.limitBandwidth([from.name], [to.name], BURST.megabits),
    ),
  )
  let sentCount = 0
  return {
    clientsMin: 2,
    topics,
    connect(count) {
      const clients = times(count, () => new Sluice(cluster.url))
      return {
        requests: clients.map(
          (sluice) => () => ledger.publish(sluice, led[sentCount++ % led.length]!, BURST),
        ),
        close: () => Promise.all(clients.map((sluice) => sluice.close())),
      }
    },
    release() {
      for (const heal of heals) heal()
    },
  }
}

/** Each client publishes small messages, one to a request, and all cores are slow. The clients share open connections. */
async function flood({ cluster, admin, ledger, queues }: Stage): Promise<Load> {
  const topics = times(FLOOD.topics, (index) => `events-${index}`)
  for (const topic of topics) await admin.createTopic(topic, { partitions: 1 })
  const connections = times(
    Math.round(FLOOD.connectionsPerCore / slowdownFor(queues)),
    () => new Sluice(cluster.url, { batchMessagesMax: 1 }),
  )
  const requests = topics.flatMap((topic) => connections.map((sluice) => () => ledger.publish(sluice, topic)))
  await Promise.all(requests.map((request) => request()))
  const speedUp = slowDown(cluster.services, queues)
  return {
    clientsMin: connections.length,
    delaysOthers: true,
    topics,
    connect: (count) => ({ requests: times(count, (index) => requests[index % requests.length]!) }),
    release() {
      speedUp()
      return Promise.all(connections.map((sluice) => sluice.close()))
    },
  }
}

/** Each client runs jobs in one queue after another, on brokers with slow cores, one of which is killed. */
function failover({ world, cluster, queues }: Stage): Load {
  let sentCount = 0
  return {
    clientsMin: 32,
    // The overload then has one job in each queue. More would be batched, which makes them cheaper.
    clientsMax: Math.ceil(queues.names.length / OVERLOAD_FACTOR),
    delaysOthers: true,
    victim: pick(world.random, cluster.brokers),
    connect(count) {
      const sluice = new Sluice(cluster.url)
      const request = (): Promise<void> =>
        queues.runJob(sluice, queues.names[sentCount++ % queues.names.length]!)
      return { requests: times(count, () => request), close: () => sluice.close() }
    },
    release: slowDown(cluster.brokers, queues),
  }
}

function slowdownFor({ names }: Queues): number {
  return Math.min(QUEUES_PER_CORE / names.length, SLOWDOWN_MAX)
}

function slowDown(services: readonly SimulatedService[], queues: Queues): () => void {
  for (const service of services) service.limitCpu(slowdownFor(queues))
  return () => {
    for (const service of services) service.limitCpu(1)
  }
}

function namesOf(services: readonly SimulatedService[]): string[] {
  return services.map(({ name }) => name)
}
