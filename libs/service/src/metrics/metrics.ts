import { BUILD_VERSION, Task } from '@sluice/foundation'
import type { Logger } from 'pino'
import { type Gauge, Registry } from 'prom-client'
import { nodeMetrics } from './node-metrics.js'
import { RequestCounts } from './request-counts.js'
import type { Histogram } from './histogram.js'
import type { Labels, Series } from './series.js'

/** Returns the current values of a metric. It is called on every scrape. */
type Read<T> = () => Series<T> | Promise<Series<T>>

interface Value {
  readonly metricName?: string
  readonly labels: Labels
  readonly value: number
}

/**
 * The Prometheus metrics of a process. Components keep plain counters, which are read and given their names and labels
 * only during a scrape.
 */
export class Metrics {
  readonly requests = new RequestCounts()
  /** Not the global registry, so that several services can run in one process. */
  readonly #registry = new Registry()
  readonly #logger: Logger
  #scrape: Promise<string> | undefined

  constructor({ component, logger }: { readonly component: string; readonly logger: Logger }) {
    this.#logger = logger
    this.#registry.setDefaultLabels({ component })
    this.gauge('sluice_build_info', 'Always 1; the labels give the versions of Sluice and Node', () => [
      [{ version: BUILD_VERSION, node_version: process.version }, 1],
    ])
    this.histogram('sluice_request_duration_seconds', 'Request latency, by API operation and outcome', () =>
      this.requests.durations(),
    )
    this.counter(
      'sluice_request_failures_total',
      'Requests that returned an error, by operation and error code',
      () => this.requests.failures(),
    )
  }

  /** @param name ends in `_total` */
  counter(name: string, help: string, read: Read<number>): void {
    this.#add({ name, help, type: 'counter' }, async () => valuesOf(await read()))
  }

  gauge(name: string, help: string, read: Read<number>): void {
    this.#add({ name, help, type: 'gauge' }, async () => valuesOf(await read()))
  }

  /** A labelled series is omitted until it has a value, because most outcomes never occur. */
  histogram(name: string, help: string, read: Read<Histogram>): void {
    this.#add({ name, help, type: 'histogram' }, async () =>
      Array.from(seriesOf(await read())).flatMap(([labels, histogram]) =>
        histogram.isEmpty && Object.keys(labels).length > 0 ? [] : bucketsOf(name, labels, histogram),
      ),
    )
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  /** Returns all metrics in the Prometheus text format. Concurrent scrapes share the work. */
  async text(): Promise<string> {
    const task = new Task('metrics scrape')
    this.#scrape ??= task
      .yield()
      .then(() => this.#render())
      .finally(() => (this.#scrape = undefined))
    const text = await this.#scrape
    // Each response is sent in a step of its own.
    await task.yield()
    return text
  }

  #render(): Promise<string> {
    // Registered here, so that a process that is never scraped pays nothing. Registering again has no effect.
    for (const metric of nodeMetrics()) this.#registry.registerMetric(metric)
    return this.#registry.metrics()
  }

  /** A metric that fails to be read is omitted from the scrape. */
  #add(
    about: { readonly name: string; readonly help: string; readonly type: string },
    read: () => Promise<readonly Value[]>,
  ): void {
    const metric = {
      name: about.name,
      get: async () => {
        try {
          return { ...about, values: await read() }
        } catch (err) {
          this.#logger.warn({ err, metric: about.name }, 'could not read a metric')
          return { ...about, values: [] }
        }
      },
    }
    // The registry needs only `name` and `get`. The classes of prom-client would look up the labels for every value.
    this.#registry.registerMetric(metric as unknown as Gauge)
  }
}

function seriesOf<T extends object | number>(series: Series<T>): Iterable<readonly [Labels, T]> {
  return typeof series === 'object' && Symbol.iterator in series ? series : [[{}, series]]
}

function valuesOf(series: Series<number>): readonly Value[] {
  return Array.from(seriesOf(series), ([labels, value]) => ({ labels, value }))
}

function bucketsOf(name: string, labels: Labels, { bounds, counts, sum }: Histogram): readonly Value[] {
  let count = 0
  const buckets = Array.from(counts, (inBucket, i) => {
    count += inBucket
    const le = i < bounds.length ? String(bounds[i]) : '+Inf'
    return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: count }
  })
  return [
    ...buckets,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: count },
  ]
}
