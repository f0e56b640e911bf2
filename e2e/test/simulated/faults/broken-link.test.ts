import { afterEach, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { delay, endedWithin } from '@sluice/foundation'
import kafkajs from 'kafkajs'
import { SimulatedCluster } from '../../../src/simulation/simulated-cluster.js'
import { currentWorld } from '../../../src/simulation/world/world.js'

const OUTAGE_MS_MAX = 10_000
const FAULT_MS = 12_000
const PACE_MS = 400
const ADMIN_KEY = 'k'.repeat(40)
/** KafkaJS shortens its defaults under Jest. */
const KAFKAJS_RETRY = { retries: 5, initialRetryTime: 300, maxRetryTime: 30_000 }

let cluster: SimulatedCluster
const undo: (() => unknown)[] = []

afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step()
})

async function startMachines(count: number, settings = {}): Promise<void> {
  const counts = { brokers: count, writeManagers: count, readManagers: count, loadBalancers: count }
  const env = { SLUICE_CLUSTER_SECRET: 's'.repeat(40), ...settings }
  const world = currentWorld()
  cluster = await SimulatedCluster.start(world, { ...counts, env, discovery: true, kafka: true })
  undo.push(() => {
    for (const service of cluster.services) service.kill()
    for (const { disk } of cluster.brokers) world.disks.unmount(disk)
  })
}

/** Silently drops the packets from one machine to another. */
function cut(from: number, to: number): void {
  const namesOn = (machine: number) =>
    cluster.services.flatMap(({ id, name }) => (id === machine ? name : []))
  for (const source of namesOn(from))
    for (const target of namesOn(to))
      undo.push(currentWorld().network.impair(source, target, { isCut: true }))
}

function cutBothWays(a: number, b: number): void {
  cut(a, b)
  cut(b, a)
}

async function post(url: string, body: object): Promise<Record<string, unknown>> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
  const fields = (await response.json()) as Record<string, unknown>
  if (!response.ok) throw new Error(String(fields['message']))
  return fields
}

const readiness = (): Promise<boolean[]> =>
  Promise.all(cluster.loadBalancers.map((one) => one.isReady('/health/ready')))

/** Returns each machine's errors. */
function errors(): Promise<string[][]> {
  return Promise.all(
    cluster.loadBalancers.map(async ({ url }) => {
      const overview = await fetch(`${url}/overview`)
      const { problems } = (await overview.json()) as { problems: { kind: string; summary: string }[] }
      return problems.flatMap(({ kind, summary }) =>
        ['link_broken', 'broker_down'].includes(kind) ? summary : [],
      )
    }),
  )
}

async function impairedBrokers(): Promise<number[]> {
  const texts = await Promise.all(
    cluster.brokers.map(async ({ url, isRunning }) =>
      isRunning ? (await fetch(`${url}/metrics`)).text() : '',
    ),
  )
  return texts.flatMap((text, i) =>
    /^sluice_broker_impaired\{.*cause="network".*\} 1$/m.test(text) ? i + 1 : [],
  )
}

/** Clients of every kind, which use machine 1 first, and record when each of them makes progress. */
class Clients {
  readonly #progress = new Map<string, number[]>()
  readonly #partitions = cluster.brokers.map(({ id }) => id)
  readonly #urls = cluster.loadBalancers.map(({ url }) => url)
  #isStopped = false

  static async start(replicationFactor = 3): Promise<Clients> {
    const clients = new Clients()
    for (const topic of ['library', 'http', 'kafka'])
      await post(`${cluster.url}/topics`, {
        topic,
        partitions: cluster.brokers.length,
        replication_factor: replicationFactor,
      })
    await delay(3000)
    clients.#startLibrary()
    await clients.#startHttp()
    await clients.#startKafka()
    undo.push(() => (clients.#isStopped = true))
    await delay(5000)
    return clients
  }

  /** Waits, and returns the longest pause of each client that exceeded the limit meanwhile. */
  async outages(): Promise<Record<string, number>> {
    const startedAt = performance.now()
    await delay(FAULT_MS)
    expect(this.#progress.size).toBe(3 + 2 * this.#partitions.length)
    const pauses = Array.from(this.#progress, ([name, all]) => {
      const times = [startedAt, ...all.filter((at) => at > startedAt), performance.now()]
      return [name, Math.max(...times.slice(1).map((at, i) => at - times[i]!))] as const
    })
    return Object.fromEntries(pauses.filter(([, ms]) => ms > OUTAGE_MS_MAX))
  }

  #note(name: string): void {
    this.#progress.set(name, [...(this.#progress.get(name) ?? []), performance.now()])
  }

  #repeat(name: string, step: () => Promise<unknown>): void {
    const run = async (): Promise<void> => {
      while (!this.#isStopped) {
        await step().then(
          () => this.#note(name),
          () => undefined,
        )
        await delay(PACE_MS)
      }
    }
    void run()
  }

  #startLibrary(): void {
    const [publisher, worker] = [new Sluice(this.#urls), new Sluice(this.#urls)]
    undo.push(() => Promise.all([publisher, worker].map((one) => one.close({ timeoutMs: 100 }))))
    const publish = (via: Sluice, topic: string) =>
      Promise.all(this.#partitions.map((partition) => via.publish(topic, 'x', { partition })))
    this.#repeat('library publisher', () => publish(publisher, 'library'))
    void worker.work('library', { concurrency: 4, onError: () => undefined }, ({ partition }) =>
      this.#note(`worker of ${partition}`),
    )
  }

  /** Sends each request to the first machine that passed its latest readiness check. */
  async #startHttp(): Promise<void> {
    const { producer_id } = await post(`${cluster.url}/producer/register`, { topic: 'http' })
    const messages = this.#partitions.map((partition) => ({ message: 'x', partition }))
    let ready = await readiness()
    const check = async (): Promise<void> => {
      while (!this.#isStopped) {
        ready = await readiness()
        await delay(1000)
      }
    }
    void check()
    this.#repeat('HTTP publisher', () =>
      post(`${this.#urls[ready.indexOf(true)]!}/producer/produce`, { producer_id, topic: 'http', messages }),
    )
  }

  async #startKafka(): Promise<void> {
    const kafka = new kafkajs.Kafka({
      brokers: cluster.kafkaBrokers,
      logLevel: kafkajs.logLevel.NOTHING,
      retry: { retries: 30, initialRetryTime: 50, maxRetryTime: 1000 },
    })
    const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    const consumer = kafka.consumer({ groupId: 'group', heartbeatInterval: 1000, maxWaitTimeInMs: 500 })
    undo.push(() => Promise.all([producer.disconnect(), consumer.disconnect()]))
    await Promise.all([producer.connect(), consumer.connect()])
    await consumer.subscribe({ topic: 'kafka', fromBeginning: true })
    await consumer.run({
      eachMessage: ({ partition }) => {
        this.#note(`Kafka consumer of ${partition}`)
        return Promise.resolve()
      },
    })
    const messages = this.#partitions.map((number) => ({ value: 'x', partition: number - 1 }))
    this.#repeat('Kafka producer', () => producer.send({ topic: 'kafka', messages }))
  }
}

const LINK = 'The network link between brokers 1 and 2 is broken'

test.each([
  ['in both directions', 3, 3, () => cutBothWays(1, 2)],
  ['in one direction, among five machines', 5, 3, () => cut(2, 1)],
  ['between the only replicas of two partitions', 3, 1, () => cutBothWays(1, 2)],
])('clients get around a link that is cut %s', async (_, count, replicationFactor, inject) => {
  await startMachines(count)
  const clients = await Clients.start(replicationFactor)
  inject()
  expect(await clients.outages()).toEqual({})
  expect(await readiness()).toEqual(Array(count).fill(true))
  expect(await errors()).toEqual(Array(count).fill([LINK]))
  expect(await impairedBrokers()).toEqual([1, 2])
})

test.each([
  ['a wrong clock', () => void (cluster.brokers[2]!.clockOffsetMs = -86_400_000)],
  ['a slow disk', () => void (cluster.brokers[2]!.disk.latencyMs = 50)],
])('delays get around a cut link although the third broker has %s', async (_, impair) => {
  await startMachines(3)
  const sluice = new Sluice(cluster.loadBalancers[2]!.url)
  undo.push(() => sluice.close({ timeoutMs: 100 }))
  await sluice.createTopic('timers', { partitions: 3 })
  const publishEverywhere = (delayMs: number) =>
    Promise.all([1, 2, 3].map((partition) => sluice.publish('timers', 'x', { partition, delayMs })))
  const leaders = async (): Promise<number[]> => {
    const { partitions } = await sluice.request('GET', '/topics/timers/partitions')
    return [...new Set((partitions as { leader: number }[]).map(({ leader }) => leader))].sort()
  }
  const count = async (): Promise<number> =>
    (await sluice.listOffsets('timers')).reduce((sum, { end }) => sum + end, 0)
  impair()
  for (let round = 0; round < 10; round++) await Promise.all([publishEverywhere(100), delay(1000)])
  expect([await leaders(), await count()]).toEqual([[1, 2], 30])
  await publishEverywhere(1000)
  cutBothWays(1, 2)
  await delay(OUTAGE_MS_MAX)
  expect([await leaders(), await count()]).toEqual([[3], 33])
})

test('idle clients of one partition leave a machine that is cut off from both peers', async () => {
  await startMachines(3)
  const urls = cluster.loadBalancers.map(({ url }) => url)
  const connect = (addresses: readonly string[]): Sluice => {
    const sluice = new Sluice(addresses)
    undo.push(() => sluice.close({ timeoutMs: 100 }).catch(() => undefined))
    return sluice
  }
  const publisher = connect(urls.slice(1))
  const topics = ['a', 'b', 'c']
  const received: string[] = []
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const sends: (() => Promise<unknown>)[] = []
  for (const topic of topics) {
    await publisher.createTopic(topic, { partitions: 1 })
    const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    undo.push(() => producer.disconnect())
    await producer.connect()
    await producer.send({ topic, messages: [{ value: 'before' }] })
    sends.push(() => producer.send({ topic, messages: [{ value: 'during' }] }))
    const note = (mode: string, text: string): void => {
      if (text === 'during') received.push(`${mode} ${topic}`)
    }
    const subscribe = async (): Promise<void> => {
      for await (const { text } of connect(urls).subscribe(topic)) note('subscribe', text)
    }
    void connect(urls).work(topic, { onError: () => undefined }, ({ text }) => note('work', text))
    subscribe().catch(() => undefined)
  }
  await delay(3000)
  const described = await Promise.all(
    topics.map((topic) => publisher.request('GET', `/topics/${topic}/partitions`)),
  )
  expect(described).toContainEqual(
    expect.objectContaining({ partitions: [expect.objectContaining({ leader: 1 })] }),
  )
  cutBothWays(1, 2)
  cutBothWays(1, 3)
  await Promise.all([delay(OUTAGE_MS_MAX), ...sends.map((send) => send())])
  expect(received.sort()).toEqual(
    ['subscribe', 'work'].flatMap((mode) => topics.map((topic) => `${mode} ${topic}`)),
  )
})

test('a new KafkaJS client skips a bootstrap server that is cut off from both peers', async () => {
  await startMachines(3)
  cutBothWays(1, 2)
  cutBothWays(1, 3)
  await delay(OUTAGE_MS_MAX)
  const kafka = new kafkajs.Kafka({ brokers: cluster.kafkaBrokers, logLevel: kafkajs.logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  undo.push(() => producer.disconnect())
  await producer.connect()
  expect(await producer.send({ topic: 'new', messages: [{ value: 'one' }] })).toMatchObject([
    { errorCode: 0 },
  ])
})

/** Starts three machines with access control, and returns a client that does not use the first. */
async function startWithKeys(): Promise<Sluice> {
  await startMachines(3, { SLUICE_ADMIN_KEY: ADMIN_KEY })
  const sluice = new Sluice(cluster.loadBalancers[1]!.url, { key: ADMIN_KEY })
  undo.push(() => sluice.close({ timeoutMs: 100 }))
  await sluice.createTopic('orders', { partitions: 3 })
  return sluice
}

function kafkaJsOf(brokers: string[]): kafkajs.Kafka {
  const sasl = { mechanism: 'plain', username: 'test', password: ADMIN_KEY } as const
  return new kafkajs.Kafka({ brokers, sasl, retry: KAFKAJS_RETRY, logLevel: kafkajs.logLevel.NOTHING })
}

/** Connects a consumer. Its `run` returns the list to which it adds each message's value. */
async function connectConsumer(kafka: kafkajs.Kafka, groupId: string) {
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 500, retry: KAFKAJS_RETRY })
  // A consumer that is stuck can wait forever for its last fetch.
  undo.push(() => endedWithin([consumer.disconnect()], OUTAGE_MS_MAX))
  await consumer.connect()
  const run = async (): Promise<string[]> => {
    const values: string[] = []
    await consumer.subscribe({ topic: 'orders', fromBeginning: true })
    await consumer.run({
      eachMessage: ({ message }) => Promise.resolve(void values.push(String(message.value))),
    })
    return values
  }
  return { consumer, run }
}

test('KafkaJS consumers leave a leader and a coordinator that are cut off from both peers', async () => {
  const sluice = await startWithKeys()
  const kafka = kafkaJsOf(cluster.kafkaBrokers)
  const lists = await Promise.all(
    Array.from({ length: 12 }, async (_, i) => (await connectConsumer(kafka, `group-${i}`)).run()),
  )
  await delay(2000)
  cutBothWays(1, 2)
  cutBothWays(1, 3)
  const publishes = [1, 2, 3].map((partition) => sluice.publish('orders', 'x', { partition }))
  await Promise.all([delay(OUTAGE_MS_MAX), ...publishes])
  expect(lists.map(({ length }) => length >= 3)).toEqual(Array(12).fill(true))
})

test.each([
  ['keeps its connection', false],
  ['reconnects', true],
])('a KafkaJS consumer that %s learns the other brokers from one that is cut off', async (_, reconnects) => {
  const sluice = await startWithKeys()
  await sluice.publish('orders', 'before')
  const { consumer, run } = await connectConsumer(kafkaJsOf(cluster.kafkaBrokers.slice(0, 1)), 'group')
  if (reconnects) await consumer.disconnect()
  cutBothWays(1, 2)
  cutBothWays(1, 3)
  await delay(reconnects ? OUTAGE_MS_MAX : 2500)
  await consumer.connect()
  const values = await run()
  await delay(3000)
  expect(values).toEqual(['before'])
})

test('a KafkaJS producer creates a topic although its only connection is to a broker that is cut off', async () => {
  await startWithKeys()
  const producer = kafkaJsOf(cluster.kafkaBrokers.slice(0, 1)).producer({
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
  })
  undo.push(() => endedWithin([producer.disconnect()], OUTAGE_MS_MAX))
  await producer.connect()
  cutBothWays(1, 2)
  cutBothWays(1, 3)
  await delay(OUTAGE_MS_MAX)
  expect(await producer.send({ topic: 'new', messages: [{ value: 'one' }] })).toMatchObject([
    { errorCode: 0 },
  ])
})

test('clients leave a machine that is cut off from both peers', async () => {
  await startMachines(3)
  const clients = await Clients.start()
  cutBothWays(1, 2)
  cutBothWays(1, 3)
  expect(await clients.outages()).toEqual({})
  expect(await readiness()).toEqual([false, true, true])
  const down = ['Broker 1 does not respond']
  expect(await errors()).toEqual([['Broker 1 is cut off from brokers 2 and 3'], down, down])
  expect(await impairedBrokers()).toEqual([])
})
