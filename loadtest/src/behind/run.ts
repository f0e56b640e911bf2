import { LocalCluster } from '@sluice/e2e'
import { sized } from '../smoke.js'
import { findCluster, type RunningCluster } from '../storage/cluster.js'
import { type BareRates, measureBare } from './bare-rates.js'
import { fillTopic, type FilledTopic, MESSAGE_BYTES, messagesFor, partitionsFor } from './filled-topic.js'
import { measureRow, medianRound, type RowFigures } from './measure-row.js'
import type { Measurement, Place } from './measurement.js'
import { type ReadRow, readersOf, rowsNamed } from './rows.js'
import { LARGE_BYTES, storeLarge } from './store-large.js'

export interface BehindOptions {
  readonly rows: readonly ReadRow[]
  /** The amounts of stored data, in multiples of the recent-message cache. */
  readonly times: readonly number[]
  readonly recentBytes: number
  readonly batchMessages: number
  readonly seconds: number
  /** How often each row is measured, with new consumers. The round with the median throughput is reported. */
  readonly rounds: number
  /** The public port of the cluster with the small cache. Defaults to a free port. */
  readonly port?: number
  /** Absolute path of the compiled bare server. */
  readonly bareScript: string
  readonly say: (text: string) => void
  readonly signal: AbortSignal
}

/** The recent-message cache of the comparison cluster, large enough to hold everything that it stores. */
const MEMORY_BYTES = 512 * 1024 ** 2
/** The maximum number of messages in a topic of the comparison cluster. */
const MEMORY_MESSAGES_MAX = 200_000
/** A new process runs at a third of its speed until the JIT compiler has warmed up. */
const WARM_UP = {
  messages: sized(30_000, 1500),
  partitions: 3,
  rows: rowsNamed(sized(['single-1', 'single-64', 'bulk-16', 'single-60'], [])),
}

interface Pair<T> {
  readonly memory: T
  readonly behind: T
}

interface Target {
  readonly url: string
  readonly cluster: RunningCluster
}

/**
 * Measures the throughput of lagging consumers, which read from PostgreSQL in a cluster with a small cache, before and
 * after a restart. Rounds alternate with a cluster that serves from memory, so that background load affects both
 * equally.
 */
export async function runBehind(options: BehindOptions): Promise<readonly Measurement[]> {
  const { rows, recentBytes, port, seconds, say, signal } = options
  const times = rows.some(({ messages }) => messages === 'small') ? options.times : []
  say('bare Fastify')
  const bare = await measureBare(options.bareScript, rows, seconds, signal)
  const measurements: Measurement[] = []
  const stored = new Map<number, FilledTopic>()
  let large: FilledTopic | undefined

  await withCluster({ recentBytes, port, signal }, async (behind) => {
    // Start a new comparison cluster for each phase, so that both clusters are equally warm.
    const measure = (place: Place, run: (phase: Phase) => Promise<void>): Promise<void> =>
      withCluster({ recentBytes: MEMORY_BYTES, port: undefined, signal }, async (memory) => {
        const phase = new Phase({ memory, behind }, place, bare, options, measurements)
        await phase.warmUp()
        await run(phase)
      })

    await measure('before the restart', async (phase) => {
      for (const multiple of times) {
        const topic = await phase.fill('behind', messagesFor(multiple, recentBytes))
        stored.set(multiple, topic)
        await phase.read(topic, multiple)
      }
      large = await phase.storeLarge()
      await phase.readLarge(large)
    })
    say('restarting the cluster')
    await behind.down()
    signal.throwIfAborted()
    await behind.up()
    await measure('after the restart', async (phase) => {
      for (const [multiple, topic] of stored) await phase.read(topic, multiple)
      // Read first, because publishing would load messages into the cache.
      await phase.readLarge(large)
      await phase.storeLarge()
    })
  })
  return measurements
}

/** The measurements between two starts of the clusters. */
class Phase {
  readonly #place: Place
  readonly #bare: BareRates
  readonly #options: BehindOptions
  readonly #measurements: Measurement[]
  readonly #targets: Pair<Target>

  constructor(
    clusters: Pair<LocalCluster>,
    place: Place,
    bare: BareRates,
    options: BehindOptions,
    measurements: Measurement[],
  ) {
    this.#place = place
    this.#bare = bare
    this.#options = options
    this.#measurements = measurements
    this.#targets = { memory: targetOf(clusters.memory), behind: targetOf(clusters.behind) }
  }

  fill(
    side: keyof Pair<Target>,
    messages: number,
    partitions = partitionsFor(messages),
  ): Promise<FilledTopic> {
    const { say, batchMessages, signal } = this.#options
    say(`storing ${messages} messages of ${MESSAGE_BYTES} B`)
    return fillTopic(this.#targets[side].cluster, { messages, partitions, batchMessages }, signal)
  }

  /** Warms up on a separate topic, so that none of the measured messages get cached. */
  async warmUp(): Promise<void> {
    this.#options.say('warming up')
    for (const side of ['memory', 'behind'] as const) {
      const topic = await this.fill(side, WARM_UP.messages, WARM_UP.partitions)
      for (const row of WARM_UP.rows.toReversed())
        await this.#round(row, side, topic, 2 * this.#options.seconds)
    }
  }

  async read(behind: FilledTopic, times: number): Promise<void> {
    const messages = messagesFor(times, this.#options.recentBytes)
    // Compare a large topic with one that has the same number of partitions, but fits in memory.
    const memory = await this.fill('memory', Math.min(messages, MEMORY_MESSAGES_MAX), partitionsFor(messages))
    for (const row of this.#options.rows)
      if (row.messages === 'small') await this.#compare(row, { memory, behind }, times)
  }

  /** Publishes large messages, or returns undefined if no row reads them. */
  async storeLarge(): Promise<FilledTopic | undefined> {
    if (!this.#options.rows.some(({ messages }) => messages === 'large')) return undefined
    const { topic, figures } = await this.#storeLargeIn('behind')
    const bareCallsPerSecond = this.#bare.storingLarge
    this.#add({ ...figures, bareCallsPerSecond, times: null, place: this.#place })
    return topic
  }

  async readLarge(behind: FilledTopic | undefined): Promise<void> {
    if (behind === undefined) return
    const { topic: memory, figures } = await this.#storeLargeIn('memory')
    this.#add({ ...figures, bareCallsPerSecond: this.#bare.storingLarge, times: null, place: 'memory' })
    for (const row of this.#options.rows)
      if (row.messages === 'large') await this.#compare(row, { memory, behind }, null)
  }

  #storeLargeIn(side: keyof Pair<Target>): ReturnType<typeof storeLarge> {
    const { seconds, signal } = this.#options
    signal.throwIfAborted()
    const name = `large-${this.#place.replaceAll(' ', '-')}`
    return storeLarge({ ...this.#targets[side], seconds }, name, signal)
  }

  async #compare(row: ReadRow, topics: Pair<FilledTopic>, times: number | null): Promise<void> {
    const { seconds, rounds } = this.#options
    const memory: RowFigures[] = []
    const behind: RowFigures[] = []
    while (behind.length < rounds) {
      memory.push(await this.#round(row, 'memory', topics.memory, seconds))
      behind.push(await this.#round(row, 'behind', topics.behind, seconds))
    }
    const bareCallsPerSecond = this.#bare.reading.get(readersOf(row)) ?? 0
    this.#add({ ...medianRound(memory), bareCallsPerSecond, times, place: 'memory' })
    this.#add({ ...medianRound(behind), bareCallsPerSecond, times, place: this.#place })
  }

  #round(row: ReadRow, side: keyof Pair<Target>, topic: FilledTopic, seconds: number): Promise<RowFigures> {
    this.#options.signal.throwIfAborted()
    const messageBytes = row.messages === 'small' ? MESSAGE_BYTES : LARGE_BYTES
    return measureRow(row, { ...this.#targets[side], topic, messageBytes, seconds })
  }

  #add(measurement: Measurement): void {
    this.#measurements.push(measurement)
    const { times, place, what, messagesPerSecond } = measurement
    const of = times === null ? '' : `${times}x `
    this.#options.say(`${of}${place}: ${what}: ${messagesPerSecond.toFixed(0)} messages/s`)
  }
}

function targetOf({ port, dataDirectory }: LocalCluster): Target {
  return { url: `http://127.0.0.1:${port}`, cluster: findCluster(dataDirectory) }
}

async function withCluster(
  {
    port,
    recentBytes,
    signal,
  }: Pick<BehindOptions, 'recentBytes' | 'signal'> & { readonly port: number | undefined },
  run: (local: LocalCluster) => Promise<void>,
): Promise<void> {
  signal.throwIfAborted()
  const local = await LocalCluster.start({
    ...(port === undefined ? {} : { port }),
    env: {
      BROKER_RECENT_BYTES: String(recentBytes),
      BROKER_READ_CACHE_BYTES: String(recentBytes),
      // Always use the cluster's own PostgreSQL server, even if this process has database settings.
      DATABASE_URL: undefined,
      SLUICE_DATABASE_URLS: undefined,
    },
  })
  try {
    await run(local)
  } finally {
    await local.destroy()
  }
}
