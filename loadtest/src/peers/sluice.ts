import { LocalCluster } from '@sluice/e2e'
import { BUILD_VERSION, type Closers } from '@sluice/foundation'
import { Client } from 'undici'
import { Api } from '../api.js'
import { postJson } from '../post-json.js'
import { MESSAGE, PREFETCH, type Producer, type Reader, type RunningSystem, type System } from './system.js'

export const sluice: System = {
  name: 'sluice',
  stored: 'a majority of the three brokers have synced the message to disk',
  checkInstalled: () => undefined,
  async start(closers: Closers): Promise<RunningSystem> {
    // Always use the cluster's own PostgreSQL server, even if this process has database settings.
    const cluster = await LocalCluster.start({
      env: { DATABASE_URL: undefined, SLUICE_DATABASE_URLS: undefined },
    })
    closers.add('the cluster', () => cluster.destroy())
    const api = new Api(`http://127.0.0.1:${cluster.port}`)
    const connect = (): Client => {
      const client = new Client(api.url)
      closers.add('a connection', () => client.destroy())
      return client
    }
    return {
      version: BUILD_VERSION,
      createTopic: (name) => api.createTopic(name),
      openProducer: async (topic) => producerOf(connect(), topic, await api.registerProducer(topic)),
      openReader: async (topic) => readerOf(connect(), topic, await api.registerConsumer(topic)),
    }
  },
}

function producerOf(client: Client, topic: string, producerId: number): Producer {
  const address = { producer_id: producerId, topic_name: topic }
  const bodies = new Map<number, string>()
  const bodyOf = (count: number): string => {
    const content = count === 1 ? { message: MESSAGE } : { messages: Array<string>(count).fill(MESSAGE) }
    const body = bodies.get(count) ?? JSON.stringify({ ...address, ...content })
    bodies.set(count, body)
    return body
  }
  return {
    async send(count) {
      await post(client, '/producer/produce', bodyOf(count))
    },
  }
}

function readerOf(client: Client, topic: string, consumerId: number): Reader {
  return {
    async read() {
      const call = { consumer_id: consumerId, topic_name: topic, max_messages: PREFETCH, wait_ms: 1000 }
      const { messages } = (await post(client, '/consumer/consume', JSON.stringify(call))) as {
        readonly messages: readonly unknown[]
      }
      return messages.length
    },
  }
}

async function post(client: Client, path: string, body: string): Promise<unknown> {
  const response = await postJson(client, path, body)
  if (response.status !== 200) throw new Error(`${path} failed with status ${response.status}`)
  return JSON.parse(response.body.toString())
}
