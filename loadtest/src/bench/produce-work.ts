import { randomBytes } from 'node:crypto'
import { Api } from '../api.js'
import { fire } from '../load-run.js'
import { sampleMessage } from '../produce-scenario.js'
import { type ProduceShape, titleOfProduce } from './work-names.js'
import { resultOfLoad, type Work } from './work.js'
import type { MeasuredCluster } from './measured-cluster.js'

/** A workload that publishes through the public API, to a new topic in each round. */
export function produceWork(
  { url, loadUrl, headers, processes }: Omit<MeasuredCluster, 'running' | 'kafkaBrokers'>,
  shape: ProduceShape,
): Work {
  const { name, connections, messagesPerCall, acks } = shape
  const api = new Api(url, headers)
  const content =
    messagesPerCall > 1
      ? { messages: Array.from({ length: messagesPerCall }, () => sampleMessage) }
      : { message: sampleMessage }
  return {
    name,
    title: titleOfProduce(shape),
    processes,
    async run(seconds, metered) {
      const topic = `bench-${name}-${randomBytes(4).toString('hex')}`
      const bodies = await Promise.all(
        Array.from({ length: connections }, async () =>
          JSON.stringify({
            producer_id: await api.registerProducer(topic),
            topic_name: topic,
            acks,
            ...content,
          }),
        ),
      )
      const load = await metered(() =>
        fire({
          url: loadUrl,
          headers,
          path: '/producer/produce',
          connections,
          seconds,
          body: { perConnection: (index) => bodies[index % connections]! },
        }),
      )
      return resultOfLoad(load, connections, messagesPerCall)
    },
  }
}
