import { median } from '@sluice/foundation'
import { Api } from '../api.js'
import type { RunningCluster } from '../storage/cluster.js'
import { withBrokerMemory } from './broker-memory.js'
import { checkConsumers } from './consumer-check.js'
import type { FilledTopic } from './filled-topic.js'
import { readLargeResponses } from './large-responses.js'
import type { Measurement } from './measurement.js'
import { Reading } from './reading.js'
import { describeRow, type ReadRow } from './rows.js'
import { readSmallResponses } from './small-responses.js'

/** Upper bounds on a row's throughput in msg/s, used to register enough consumers. */
const RATE_MAX = { one: 10_000, many: 300_000 }
const CONSUMERS_MAX = 200

export type RowFigures = Omit<Measurement, 'place' | 'times' | 'bareCallsPerSecond'>

/** Reads a topic from the beginning for a fixed time, and then checks what every consumer received. */
export async function measureRow(
  row: ReadRow,
  run: {
    readonly url: string
    readonly cluster: RunningCluster
    readonly topic: FilledTopic
    readonly messageBytes: number
    readonly seconds: number
  },
): Promise<RowFigures> {
  const { url, cluster, topic, messageBytes, seconds } = run
  const api = new Api(url)
  const count = consumersFor(row, topic.messages, seconds)
  const consumerIds = await Promise.all(Array.from({ length: count }, () => api.registerConsumer(topic.name)))
  const reading = new Reading({
    topic: topic.name,
    seconds,
    groups: row.consumers,
    readersPerGroup: row.readersPerConsumer,
    consumerIds,
  })
  const { brokerMb } = await withBrokerMemory(cluster, () =>
    row.messagesPerCall === 1 && row.messages === 'small'
      ? readSmallResponses(url, reading)
      : readLargeResponses(url, reading, row.messagesPerCall),
  )
  const faults = await checkConsumers(api, reading, topic.messages)
  const figures = reading.figures()
  const perSecond = (amount: number): number => (figures.seconds > 0 ? amount / figures.seconds : 0)
  return {
    what: describeRow(row),
    messagesPerSecond: perSecond(figures.messages),
    megabytesPerSecond: perSecond(figures.messages * messageBytes) / 1e6,
    callsPerSecond: perSecond(figures.calls),
    longestMs: figures.longestMs,
    failures: Object.fromEntries(figures.failures),
    ...faults,
    brokerMb,
  }
}

/** Returns the throughput of the median round, with the faults and extremes of all rounds. */
export function medianRound(rounds: readonly RowFigures[]): RowFigures {
  const rate = median(rounds.map(({ messagesPerSecond }) => messagesPerSecond))
  const sum = (field: 'missing' | 'doubled' | 'disordered'): number =>
    rounds.reduce((total, round) => total + round[field], 0)
  const failures: Record<string, number> = {}
  for (const [reason, count] of rounds.flatMap((round) => Object.entries(round.failures)))
    failures[reason] = (failures[reason] ?? 0) + count
  return {
    ...rounds.find(({ messagesPerSecond }) => messagesPerSecond === rate)!,
    longestMs: Math.max(...rounds.map(({ longestMs }) => longestMs)),
    brokerMb: Math.max(...rounds.map(({ brokerMb }) => brokerMb)),
    failures,
    missing: sum('missing'),
    doubled: sum('doubled'),
    disordered: sum('disordered'),
  }
}

/** Returns how many consumers to register, including spares to replace those that reach the end of the topic early. */
export function consumersFor(row: ReadRow, messages: number, seconds: number): number {
  const rateMax = row.messagesPerCall === 1 ? RATE_MAX.one : RATE_MAX.many
  const more = Math.ceil((rateMax * seconds) / messages)
  return row.consumers + Math.min(more, Math.max(0, CONSUMERS_MAX - row.consumers))
}
