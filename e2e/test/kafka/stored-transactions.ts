import { expect } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { randomId } from '@sluice/foundation'
import { fetchCommitted } from '../../src/workload/transactions/committed-reads.js'
import { KafkaRouter } from '../../src/workload/transactions/kafka-router.js'
import { TransactionalProducer } from '../../src/workload/transactions/producer.js'

const TIMEOUT_MS = 900_000
const MODES = [{}, { ack: 'each' }, { ack: 'each', order: 'key' }]

/** Writes transactions to the first partition of topics, and checks what consumers receive. */
export class TransactionClients {
  /** Change the addresses in place to point the running producers at another cluster. */
  readonly brokers: string[]
  readonly #accessKey: string | undefined
  readonly #closed = new AbortController()

  constructor(brokers: readonly string[], accessKey?: string) {
    this.#accessKey = accessKey
    this.brokers = [...brokers]
  }

  router(): KafkaRouter {
    return new KafkaRouter(this.brokers, this.#closed.signal, this.#accessKey)
  }

  /** Begins a transaction with one batch for each value, whose first letter is its key. */
  async begin(topic: string, values: readonly string[], id = randomId(8)): Promise<TransactionalProducer> {
    const producer = await TransactionalProducer.open(this.router(), id, TIMEOUT_MS)
    for (const value of values)
      await producer.send({ topic, index: 0 }, [{ key: Buffer.from(value.charAt(0)), value }])
    return producer
  }

  async commit(topic: string, values: readonly string[], id?: string): Promise<void> {
    await (await this.begin(topic, values, id)).end('commit')
  }

  async abort(topic: string, values: readonly string[]): Promise<void> {
    await (await this.begin(topic, values)).end('abort')
  }

  /** Reads the whole topic with `read_committed`, by browsing, and as consumers and workers. */
  async expectMessages(
    { port }: { readonly port: number },
    topic: string,
    values: readonly string[],
  ): Promise<void> {
    expect(await this.#fetchAll(topic)).toEqual(values)
    const sluice = new Sluice(`http://127.0.0.1:${port}`)
    try {
      const { messages } = await sluice.request('GET', `/topics/${topic}/messages?partition=1&offset=0`)
      expect(messages).toMatchObject(values.map((message) => ({ message })))
      for (const mode of MODES) expect([mode, await consumeAll(sluice, topic, mode)]).toEqual([mode, values])
    } finally {
      await sluice.close()
    }
  }

  close(): void {
    this.#closed.abort()
  }

  async #fetchAll(topic: string): Promise<readonly string[]> {
    const router = this.router()
    const values: string[] = []
    for (let offset = 0; ;) {
      const { messages, nextOffset } = await fetchCommitted(router, { topic, index: 0, offset }, 0)
      if (nextOffset === offset) return values
      values.push(...messages.map(({ value }) => value))
      offset = nextOffset
    }
  }
}

async function consumeAll(sluice: Sluice, topic_name: string, mode: object): Promise<readonly string[]> {
  const { consumer_id } = await sluice.request('POST', '/consumer/register', {
    topic_name,
    group: randomId(8),
    ack: 'auto',
    ...mode,
  })
  const post = (route: string, body: object) =>
    sluice.request('POST', route, { consumer_id, topic_name, ...body })
  const values: string[] = []
  for (;;) {
    const [next] = (await post('/consumer/consume', { max_messages: 1 }))['messages'] as {
      message: string
      ack_id?: string
    }[]
    if (next === undefined) return values
    values.push(next.message)
    if (next.ack_id !== undefined) await post('/consumer/ack', { ack_ids: [next.ack_id] })
  }
}
