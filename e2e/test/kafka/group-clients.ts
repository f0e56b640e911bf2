import kafkajs, { type Admin, type Consumer, type Producer, type Transaction } from 'kafkajs'
import type { Cluster } from '../../src/harness/cluster.js'

export interface Member {
  readonly consumer: Consumer
  readonly received: string[]
  /** The assigned partition indexes, once for each generation that the member has joined. */
  readonly assignments: number[][]
}

/** The KafkaJS clients of one test, which use one access key. */
export class GroupClients {
  readonly #kafka: kafkajs.Kafka
  readonly #opened: (Admin | Consumer | Producer)[] = []

  constructor(cluster: Cluster, key?: string) {
    this.#kafka = new kafkajs.Kafka({
      brokers: cluster.kafkaBrokers,
      clientId: 'test',
      connectionTimeout: 10_000,
      logLevel: kafkajs.logLevel.NOTHING,
      retry: { retries: 30, initialRetryTime: 50, maxRetryTime: 1000 },
      ...(key === undefined ? {} : { sasl: { mechanism: 'plain', username: 'test', password: key } }),
    })
  }

  async admin(): Promise<Admin> {
    const admin = this.#kafka.admin()
    this.#opened.push(admin)
    await admin.connect()
    return admin
  }

  async producer(): Promise<Producer> {
    const producer = this.#kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    this.#opened.push(producer)
    await producer.connect()
    return producer
  }

  /** Starts a member that commits what it has received, and resolves once it has joined. */
  async join(groupId: string, topic: string, heartbeatInterval = 200): Promise<Member> {
    const consumer = this.#kafka.consumer({
      groupId,
      heartbeatInterval,
      sessionTimeout: heartbeatInterval + 30_000,
      maxWaitTimeInMs: 200,
    })
    this.#opened.push(consumer)
    const member: Member = { consumer, received: [], assignments: [] }
    const joined = new Promise((resolve, reject) => {
      consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
      consumer.on(consumer.events.GROUP_JOIN, ({ payload }) =>
        resolve(member.assignments.push(payload.memberAssignment[topic] ?? [])),
      )
    })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    const running = consumer.run({
      eachMessage: ({ message }) => Promise.resolve(void member.received.push(String(message.value))),
    })
    await Promise.all([joined, running])
    return member
  }

  /** Opens a transaction, and publishes its id to the first partition of each topic. */
  async begin(transactionalId: string, ...topics: readonly string[]): Promise<Transaction> {
    const producer = this.#kafka.producer({ transactionalId, transactionTimeout: 600_000 })
    this.#opened.push(producer)
    await producer.connect()
    const transaction = await producer.transaction()
    for (const topic of topics)
      await transaction.send({ topic, messages: [{ partition: 0, value: transactionalId }] })
    return transaction
  }

  async close(): Promise<void> {
    await Promise.all(this.#opened.splice(0).map((client) => client.disconnect()))
  }
}

export async function committed(admin: Admin, groupId: string, topic: string): Promise<number[]> {
  const [found] = await admin.fetchOffsets({ groupId, topics: [topic] })
  return found!.partitions.sort((a, b) => a.partition - b.partition).map(({ offset }) => Number(offset))
}
