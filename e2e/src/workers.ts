import { parseArgs } from 'node:util'
import { delay, messageOf } from '@sluice/foundation'
import type { Answer, Api } from './api.js'
import { LocalCluster, until } from './local-cluster.js'

export interface WorkersOptions {
  readonly messages: number
  readonly workers: number
  /** How many messages one call of a worker gets at most. */
  readonly messagesMax: number
  /** How long a worker has to do with one message. */
  readonly workMs: number
  readonly partitions: number
  /** So many times a partition's leader and a read manager are killed while the workers are at work. */
  readonly kills: number
  /** So many workers end with messages in their hands; others take their place. */
  readonly deaths: number
  /** Every so many messages there is one on which each worker fails; 0: none. */
  readonly poisonEvery: number
  /** One topic for each entry, all consumed at the same time: its number of keys, each kept in order; 0: no keys. */
  readonly keys: readonly number[]
}

export interface WorkersResult {
  readonly done: number
  readonly redelivered: number
  readonly deadLetters: number
  readonly perSecond: number
  /** What must not be; empty when the promise was kept. */
  readonly faults: readonly string[]
}

interface Delivered {
  readonly message: string
  readonly ack_id: string
  readonly delivery_count: number
}

/** Workers, leaders and read managers that die cost a message several deliveries, and are not to use them up. */
const DELIVERIES_MAX = 6
const LIMIT_MS = 120_000

interface JobTopic {
  readonly name: string
  readonly keys: number
  readonly consumer: number
  /** How many of its messages can be done; the others become dead letters. */
  readonly good: number
}

/** Workers that share one consumer, each message acknowledged by itself, while processes die. */
class Workers {
  /** What was acknowledged, and when the answer came that says so. Milliseconds. */
  readonly done = new Map<string, number>()
  /** Those that a worker has begun to acknowledge. */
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

  /** Runs the workers until they are stopped. */
  async run(): Promise<void> {
    await Promise.all(Array.from({ length: this.#options.workers }, () => this.#work()))
  }

  /** Waits until every message is done or a dead letter. */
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
      const answer = await this.#call('/consumer/consume', { max_messages: messagesMax, wait_ms: 1000 })
      if (answer?.status !== 200) continue
      const messages = answer.body['messages'] as readonly Delivered[]
      // A call that was under way may have had a message before, and lost it to another worker since.
      for (const { message } of messages)
        if ((this.done.get(message) ?? Infinity) < askedAt)
          this.faults.push(`${message} was delivered after it was acknowledged`)
      if (messages.length > 0 && this.#deaths > 0) {
        // It is gone with everything that it had; this one takes its place.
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
    const answer = await this.#untilAnswered(fails ? '/consumer/nack' : '/consumer/ack', body)
    if (answer === undefined) return
    if (answer.status === 200 && !fails) this.done.set(message, performance.now())
    else if (answer.status !== 200 && answer.body['code'] !== 'LEASE_EXPIRED')
      this.faults.push(`${message}: ${JSON.stringify(answer.body)}`)
  }

  /** The last message before this one that has the same key and can be done. */
  #earlierOf(message: string): string | undefined {
    const { keys } = this.#topic
    const { poisonEvery } = this.#options
    if (keys === 0) return undefined
    let number = Number(message.split('-')[1]) - keys
    while (isPoison(number, poisonEvery)) number -= keys
    return number < 0 ? undefined : `job-${number}`
  }

  /** The same call until somebody says how it went, or the drill is over: it asks for the same twice as once. */
  async #untilAnswered(path: string, body: object): Promise<Answer | undefined> {
    while (!this.#stop.aborted) {
      const answer = await this.#call(path, body)
      if (answer !== undefined && answer.body['retriable'] !== true) return answer
      await delay(50)
    }
    return undefined
  }

  #call(path: string, body: object): Promise<Answer | undefined> {
    return this.#api
      .post(path, { consumer_id: this.#topic.consumer, topic_name: this.#topic.name, ...body })
      .catch(() => undefined)
  }
}

function isPoison(number: number, every: number): boolean {
  return every > 0 && number >= 0 && number % every === 0
}

/** @returns one result for each entry of `options.keys` */
export async function runWorkers(options: WorkersOptions): Promise<readonly WorkersResult[]> {
  const cluster = await LocalCluster.start({ args: ['--read-managers', '2'] })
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

/** Creates a topic with its consumer, and publishes all its messages. */
async function fillTopic(api: Api, name: string, keys: number, options: WorkersOptions): Promise<JobTopic> {
  await api.must('POST', '/topics', { topic_name: name, partitions: options.partitions })
  const producer = await api.registerProducer(name)
  const { consumer_id: consumer } = await api.must('POST', '/consumer/register', {
    topic_name: name,
    ack: 'each',
    lease_ms: 5000,
    deliveries_max: DELIVERIES_MAX,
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

/** Ends a partition's leader and a read manager, once all who were ended before are back. */
async function killTwo(cluster: LocalCluster, partition: string, processCount: number): Promise<void> {
  await until(
    async () => {
      if (cluster.processes().length < processCount) return false
      cluster.kill(await cluster.leaderOf(partition))
      return true
    },
    LIMIT_MS,
    () => `of ${processCount} processes, ${cluster.processes().length} run, or nobody leads ${partition}`,
  )
  cluster.kill(cluster.process('read-manager'))
}

/** @returns how many there are, each once */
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
    () => `${found.length} of ${expected} dead letters came`,
  ).catch((error: unknown) => faults.push(messageOf(error)))
  if (new Set(found).size !== found.length) faults.push('a dead letter is there twice')
  if (!found.every((text) => text.startsWith('poison')))
    faults.push('a message that was done is a dead letter')
  return found.length
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      messages: { type: 'string', default: '8000' },
      workers: { type: 'string', default: '16' },
      'work-ms': { type: 'string', default: '50' },
      partitions: { type: 'string', default: '2' },
      kills: { type: 'string', default: '10' },
      deaths: { type: 'string', default: '20' },
      keys: { type: 'string', default: '0' },
      'poison-every': { type: 'string', default: '100' },
      'messages-max': { type: 'string', default: '4' },
    },
  })
  const [result] = await runWorkers({
    messages: Number(values.messages),
    workers: Number(values.workers),
    workMs: Number(values['work-ms']),
    partitions: Number(values.partitions),
    kills: Number(values.kills),
    messagesMax: Number(values['messages-max']),
    deaths: Number(values.deaths),
    poisonEvery: Number(values['poison-every']),
    keys: [Number(values.keys)],
  })
  const { faults, ...numbers } = result!
  console.log(JSON.stringify(numbers))
  console.log(faults.length === 0 ? 'the promise was kept' : faults.slice(0, 30).join('\n'))
  if (faults.length > 0) process.exitCode = 1
}

if (process.argv[1]?.endsWith('workers.js') === true) await main()
