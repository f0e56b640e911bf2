import { Api } from '../api.js'
import { fire, type LoadResult } from '../load-run.js'
import type { RunningCluster } from '../storage/cluster.js'
import { withBrokerMemory } from './broker-memory.js'
import { type FilledTopic, untilFlushed } from './filled-topic.js'
import type { RowFigures } from './measure-row.js'

export const LARGE_BYTES = 1_000_000
export const LARGE_PRODUCERS = 4

export function largeBody(topic: string, producerId: number): string {
  return JSON.stringify({ producer_id: producerId, topic_name: topic, message: 'x'.repeat(LARGE_BYTES) })
}

/** Publishes 1 MB messages for a fixed time and waits until they are flushed. Returns the topic and the results. */
export async function storeLarge(
  run: { readonly url: string; readonly cluster: RunningCluster; readonly seconds: number },
  name: string,
  signal: AbortSignal,
): Promise<{ readonly topic: FilledTopic; readonly figures: RowFigures }> {
  const { url, cluster, seconds } = run
  const body = largeBody(name, await new Api(url).registerProducer(name))
  const { result: load, brokerMb } = await withBrokerMemory(cluster, () =>
    fire({
      url,
      path: '/producer/produce',
      connections: LARGE_PRODUCERS,
      seconds,
      body: { perConnection: () => body },
    }),
  )
  const messages = await untilFlushed(cluster, { name, messages: load.acknowledged }, signal)
  return {
    topic: { name, messages },
    figures: {
      what: `${LARGE_PRODUCERS} producers, 1 per request, 1 MB each`,
      messagesPerSecond: load.requestsPerSecond,
      megabytesPerSecond: (load.requestsPerSecond * LARGE_BYTES) / 1e6,
      callsPerSecond: load.requestsPerSecond,
      longestMs: load.maxMs,
      failures: failuresOf(load, LARGE_PRODUCERS),
      missing: 0,
      doubled: Math.max(0, messages - load.acknowledged - load.unanswered - load.timeouts),
      disordered: 0,
      brokerMb,
    },
  }
}

/**
 * Counts failed requests by reason. One request per connection may still be in flight at the end, and is not a failure.
 */
export function failuresOf(load: LoadResult, connections: number): Readonly<Record<string, number>> {
  const counts = [
    ...Object.entries(load.statuses).flatMap(([status, count]) =>
      status.startsWith('2') ? [] : [[`status ${status}`, count] as const],
    ),
    ['connection error', load.errors],
    ['timeout', load.timeouts],
    ['the connection was closed without a response', load.unanswered - connections],
  ] as const
  return Object.fromEntries(counts.filter(([, count]) => count > 0))
}
