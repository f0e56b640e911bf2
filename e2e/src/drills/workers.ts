import { delay, messageOf } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import { Command } from 'commander'
import type { Reply, Api } from '../harness/api.js'
import type { Cluster, StartCluster } from '../harness/cluster.js'
import { LocalCluster } from '../harness/local-cluster.js'
import { conclude, parseCount, parseDuration, parsePositive } from './command-line.js'

export interface WorkersOptions {
  readonly messages: number
  readonly workers: number
  readonly messagesMax: number
  readonly workMs: number
  readonly partitions: number
  readonly kills: number
  readonly deaths: number
  readonly poisonEvery: number
  /** One topic per entry, all consumed concurrently. The value is the topic's number of ordered keys; 0 for no keys. */
  readonly keys: readonly number[]
}

export interface WorkersResult {
  readonly done: number
  readonly redelivered: number
  readonly deadLetters: number
  readonly perSecond: number
  readonly faults: readonly string[]
}

interface Delivered {
  readonly message: string
  readonly ack_id: string
  readonly delivery_count: number
}

/**
 * High enough that redeliveries caused by killed workers, leaders and read managers do not dead-letter a good message.
 */
const DELIVERIES_MAX = 6
const LIMIT_MS = 120_000

interface JobTopic {
  readonly name: string
  readonly keys: number
  readonly consumer: number
  /** The number of messages that can be processed. The others become dead letters. */
  readonly good: number
}

class Workers {
  /** The acknowledged messages, each with the time at which its ack was confirmed. */
  readonly done = new Map<string, number>()
  /** The messages for which an ack has been sent. */
  readonly #acknowledged = new Set<string>()
  readonly faults: string[] = []
  redelivered = 0
  readonly #api: Api
  readonly #topic: JobTopic
  readonly #options: WorkersOptions
  readonly #stop: AbortSignal
  #deaths: number

  constructor(api: Api, topic: JobTopic, options: WorkersOptions, stop: AbortSignal) {
    this.#api = api
    this.#topic = topic
    this.#options = options
    this.#stop = stop
    this.#deaths = options.deaths
  }

  async run(): Promise<void> {
    await Promise.all(Array.from({ length: this.#options.workers }, () => this.#work()))
  }

  async finish(startedMs: number): Promise<WorkersResult> {
    const { name, good } = this.#topic
    const { done, faults } = this
    await until(
      () => done.size >= good,
      LIMIT_MS,
      () => `${good - done.size} messages were not done`,
    ).catch((error: unknown) => faults.push(messageOf(error)))
    const perSecond = Math.round((good * 1000) / (performance.now() - startedMs))
    const deadLetters = await deadLettersOf(this.#api, name, this.#options.messages - good, faults)
    return { done: done.size, redelivered: this.redelivered, deadLetters, perSecond, faults }
  }

  async #work(): Promise<void> {
    const { messagesMax } = this.#options
    while (!this.#stop.aborted) {
      const askedAt = performance.now()
      const response = await this.#call('/consumer/consume', { max_messages: messagesMax, wait_ms: 1000 })
      if (response?.status !== 200) continue
      const messages = response.body['messages'] as readonly Delivered[]
      // Compare with the request's start: a request in flight may carry a message that another worker has acknowledged
      // since.
      for (const { message } of messages)
        if ((this.done.get(message) ?? Infinity) < askedAt)
          this.faults.push(`${message} was delivered after it was acknowledged`)
      if (messages.length > 0 && this.#deaths > 0) {
        // Simulate a death by dropping all the messages. This loop then continues as the replacement.
        this.#deaths--
        continue
      }
      for (const message of messages) await this.#doOne(message)
    }
  }

  async #doOne({ message, ack_id, delivery_count }: Delivered): Promise<void> {
    if (delivery_count > 1) this.redelivered++
    const earlier = this.#earlierOf(message)
    if (earlier !== undefined && !this.#acknowledged.has(earlier))
      this.faults.push(`${message} was delivered before ${earlier} was done, which has the same key`)
    await delay(this.#options.workMs)
    const fails = message.startsWith('poison')
    if (!fails) this.#acknowledged.add(message)
    const body = { ack_ids: [ack_id], ...(fails ? { error: 'cannot be done' } : {}) }
    const response = await this.#untilResponse(fails ? '/consumer/nack' : '/consumer/ack', body)
    if (response === undefined) return
    if (response.status === 200 && !fails) this.done.set(message, performance.now())
    else if (response.status !== 200 && response.body['code'] !== 'LEASE_EXPIRED')
      this.faults.push(`${message}: ${JSON.stringify(response.body)}`)
  }

  /** Returns the previous message with the same key, ignoring poison messages. */
  #earlierOf(message: string): string | undefined {
    const { keys } = this.#topic
    const { poisonEvery } = this.#options
    if (keys === 0) return undefined
    let number = Number(message.split('-')[1]) - keys
    while (isPoison(number, poisonEvery)) number -= keys
    return number < 0 ? undefined : `job-${number}`
  }

  /** Retries an idempotent request until it gets a final response or the drill ends. */
  async #untilResponse(path: string, body: object): Promise<Reply | undefined> {
    while (!this.#stop.aborted) {
      const response = await this.#call(path, body)
      if (response !== undefined && response.body['retriable'] !== true) return response
      await delay(50)
    }
    return undefined
  }

  #call(path: string, body: object): Promise<Reply | undefined> {
    return this.#api
      .post(path, { consumer_id: this.#topic.consumer, topic_name: this.#topic.name, ...body })
      .catch(() => undefined)
  }
}

function isPoison(number: number, every: number): boolean {
  return every > 0 && number >= 0 && number % every === 0
}

/** @returns one result for each entry of `options.keys` */
export async function runWorkers(
  startCluster: StartCluster,
  options: WorkersOptions,
): Promise<readonly WorkersResult[]> {
  const cluster = await startCluster()
  const { api } = cluster
  const processCount = cluster.processes().length
  const stop = new AbortController()
  try {
    const topics: JobTopic[] = []
    for (const [i, keys] of options.keys.entries())
      topics.push(await fillTopic(api, `jobs-${i + 1}`, keys, options))
    const pools = topics.map((topic) => new Workers(api, topic, options, stop.signal))
    const startedMs = performance.now()
    const working = pools.map((pool) => pool.run())
    for (let kill = 0; kill < options.kills; kill++) {
      await delay(1000)
      const { name } = topics[kill % topics.length]!
      await killTwo(cluster, `${name}.${(kill % options.partitions) + 1}`, processCount)
    }
    const results = await Promise.all(pools.map((pool) => pool.finish(startedMs)))
    stop.abort()
    await Promise.all(working)
    return results
  } finally {
    stop.abort()
    await cluster.destroy()
  }
}

async function fillTopic(api: Api, name: string, keys: number, options: WorkersOptions): Promise<JobTopic> {
  await api.must('POST', '/topics', { topic_name: name, partitions: options.partitions })
  const producer = await api.registerProducer(name)
  const { consumer_id: consumer } = await api.must('POST', '/consumer/register', {
    topic_name: name,
    ack: 'each',
    lease_ms: 5000,
    deliveries_max: DELIVERIES_MAX,
    retry_delay_ms: 0,
    order: keys > 0 ? 'key' : 'any',
  })
  const texts = Array.from(
    { length: options.messages },
    (_, n) => `${isPoison(n, options.poisonEvery) ? 'poison' : 'job'}-${n}`,
  )
  for (let at = 0; at < texts.length; at += 100) {
    const messages = texts
      .slice(at, at + 100)
      .map((message, i) => (keys > 0 ? { message, key: `key-${(at + i) % keys}` } : message))
    await api.must('POST', '/producer/produce', { producer_id: producer, topic_name: name, messages })
  }
  return {
    name,
    keys,
    consumer: consumer as number,
    good: texts.filter((text) => text.startsWith('job')).length,
  }
}

/** Kills a partition's leader and a read manager, once all previously killed processes are running again. */
async function killTwo(cluster: Cluster, partition: string, processCount: number): Promise<void> {
  await until(
    async () => {
      if (cluster.processes().length < processCount) return false
      cluster.kill(await cluster.leaderOf(partition))
      return true
    },
    LIMIT_MS,
    () =>
      `${cluster.processes().length} of ${processCount} processes are running, or no broker leads ${partition}`,
  )
  cluster.kill(cluster.process('read-manager'))
}

async function deadLettersOf(api: Api, topic: string, expected: number, faults: string[]): Promise<number> {
  if (expected === 0) return 0
  const found: string[] = []
  let consumer: number | undefined
  await until(
    async () => {
      consumer ??= await api.registerConsumer(`${topic}.dead`)
      const query = `consumer_id=${consumer}&topic_name=${topic}.dead&max_messages=1000&wait_ms=500`
      const { body } = await api.get(`/consumer/consume?${query}`)
      for (const { message } of (body['messages'] ?? []) as readonly Delivered[]) found.push(message)
      return found.length >= expected
    },
    LIMIT_MS,
    () => `only ${found.length} of ${expected} dead letters arrived`,
  ).catch((error: unknown) => faults.push(messageOf(error)))
  if (new Set(found).size !== found.length) faults.push('a dead letter is duplicated')
  if (!found.every((text) => text.startsWith('poison')))
    faults.push('a processable message was dead-lettered')
  return found.length
}

export const workersCommand = new Command('workers')
  .description(
    'kill workers, leaders and read managers, and check that every message is processed or dead-lettered',
  )
  .option('--messages <count>', 'number of messages', parseCount, 8000)
  .option('--workers <count>', 'number of workers', parsePositive, 16)
  .option('--work-ms <number>', 'processing time per message', parseDuration, 50)
  .option('--partitions <count>', 'number of partitions', parsePositive, 2)
  .option('--kills <count>', 'number of times to kill a leader and a read manager', parseCount, 10)
  .option('--deaths <count>', 'number of workers that crash while they hold messages', parseCount, 20)
  .option('--keys <count>', 'number of ordered keys; 0 for none', parseCount, 0)
  .option('--poison-every <count>', 'every nth message always fails; 0 for none', parseCount, 100)
  .option('--messages-max <count>', 'messages per consume request', parsePositive, 4)
  .action(async (flags: Omit<WorkersOptions, 'keys'> & { keys: number }) => {
    const [result] = await runWorkers(LocalCluster.start, { ...flags, keys: [flags.keys] })
    const { faults, ...numbers } = result!
    console.log(JSON.stringify(numbers))
    conclude(faults)
  })
