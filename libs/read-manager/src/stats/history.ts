import { isInternalTopic } from '@sluice/domain'
import { outOfSyncBrokers } from './problems/out-of-sync-brokers.js'
import type { GroupSnapshot, Snapshot } from './snapshot.js'

export const SAMPLE_MS = 10_000
const HISTORY_MS = 3_600_000
/** The number of intervals for which each topic's and each group's numbers are kept. */
const DETAILED_COUNT = 6
/** The number of the newest intervals over which a rate is averaged. */
const RATE_COUNT = 3

/** The cluster's totals in one interval. */
export interface Sample {
  /** The end of the interval, in milliseconds since the epoch. */
  readonly at: number
  readonly publishRate: number
  readonly consumeRate: number
  readonly lag: number
}

/** What happened between two snapshots. The maps omit zeros, so an idle cluster takes no memory. */
interface Interval {
  readonly ms: number
  /** By topic. */
  readonly published: ReadonlyMap<string, number>
  /** By group key. */
  readonly consumed: ReadonlyMap<string, number>
  /** The lag at the end of the interval, by group key. */
  readonly lags: ReadonlyMap<string, number>
}

/** The last known end offset of each partition, and each group's progress in it. */
interface Counters {
  readonly at: number
  readonly ends: ReadonlyMap<number, number>
  readonly positions: ReadonlyMap<string, { readonly finished: number; readonly lag: number }>
}

/** The traffic of about the last minute, up to a snapshot. */
export class Trends {
  readonly #intervals: readonly Interval[]

  constructor(intervals: readonly Interval[]) {
    this.#intervals = intervals
  }

  publishRate(topic: string): number | null {
    return this.#rate(({ published }) => published.get(topic))
  }

  consumeRate(key: string): number | null {
    return this.#rate(({ consumed }) => consumed.get(key))
  }

  /** Returns a group's progress and its lag at each sample, or `undefined` if the history is shorter than a minute. */
  lastMinute(key: string): { readonly consumed: number; readonly lags: readonly number[] } | undefined {
    if (this.#intervals.length <= DETAILED_COUNT) return undefined
    return {
      consumed: sum(this.#intervals.map(({ consumed }) => consumed.get(key) ?? 0)),
      lags: this.#intervals.map(({ lags }) => lags.get(key) ?? 0),
    }
  }

  #rate(countIn: (interval: Interval) => number | undefined): number | null {
    const intervals = this.#intervals.slice(-1 - RATE_COUNT)
    const totalMs = sum(intervals.map(({ ms }) => ms))
    return totalMs < 1000 ? null : rateOf(sum(intervals.map((one) => countIn(one) ?? 0)), totalMs)
  }
}

/** Keeps the cluster's throughput and lag of the last hour, and each topic's and group's of the last minute. */
export class History {
  #counters: Counters | undefined
  #intervals: readonly Interval[] = []
  #samples: readonly Sample[] = []
  #lastOutOfSync: readonly number[] = []
  #outOfSync: readonly number[] = []

  /** The brokers that were out of sync at both of the last two samples. */
  get outOfSync(): readonly number[] {
    return this.#outOfSync
  }

  get samples(): readonly Sample[] {
    return this.#samples
  }

  /** Adds a sample. The first snapshot only sets the baseline. */
  *record(snapshot: Snapshot): Generator<number, void> {
    const { at } = snapshot
    const outOfSync = [...outOfSyncBrokers(snapshot).keys()]
    this.#outOfSync = outOfSync.filter((id) => this.#lastOutOfSync.includes(id))
    this.#lastOutOfSync = outOfSync
    const before = this.#counters
    const { counters, interval } = yield* compare(before, snapshot)
    this.#counters = counters
    const sinceMs = interval.ms
    // The interval is also empty if the clock was set back.
    if (sinceMs === 0) return
    this.#intervals = [...this.#intervals, interval].slice(-DETAILED_COUNT)
    const sample = {
      at,
      publishRate: rateOf(sum(interval.published.values()), sinceMs),
      consumeRate: rateOf(sum(interval.consumed.values()), sinceMs),
      lag: sum(interval.lags.values()),
    }
    this.#samples = [...this.#samples.filter((one) => one.at < at && one.at > at - HISTORY_MS), sample].slice(
      -HISTORY_MS / SAMPLE_MS,
    )
  }

  *trends(snapshot: Snapshot): Generator<number, Trends> {
    if (this.#counters === undefined) return new Trends([])
    // A sample may be recorded during the comparison.
    const intervals = this.#intervals
    const { interval } = yield* compare(this.#counters, snapshot)
    return new Trends([...intervals, interval])
  }
}

/**
 * Compares each partition separately, and keeps the counters of one that has no leader. Totals per broker would jump
 * whenever a leadership moves.
 */
function* compare(
  before: Counters | undefined,
  { at, partitions, groups }: Snapshot,
): Generator<number, { readonly counters: Counters; readonly interval: Interval }> {
  const ends = new Map<number, number>()
  const published = new Map<string, number>()
  /** The end offset of each partition at the start of the interval. */
  const earlierEnds = new Map<number, number>()
  for (const [raftGroupId, { info, led }] of partitions) {
    const isNew = before !== undefined && info.createdAt >= before.at
    const earlier = before?.ends.get(raftGroupId) ?? (isNew ? 0 : undefined)
    const end = led?.end ?? earlier
    if (end === undefined) continue
    ends.set(raftGroupId, end)
    earlierEnds.set(raftGroupId, earlier ?? end)
    if (!isInternalTopic(info.topic)) add(published, info.topic, end - (earlier ?? end))
  }
  const positions = new Map<string, { readonly finished: number; readonly lag: number }>()
  const consumed = new Map<string, number>()
  const lags = new Map<string, number>()
  const compareGroup = (group: GroupSnapshot): void => {
    for (const [raftGroupId, position] of group.positions) {
      const key = `${raftGroupId}/${group.key}`
      const earlier = before?.positions.get(key)
      const led = partitions.get(raftGroupId)?.led
      const now =
        position && led
          ? {
              finished: (led.abortedFrom ?? led.end) - position.lag,
              lag: position.lag - (position.skipped ?? 0),
            }
          : earlier
      if (now === undefined) continue
      positions.set(key, now)
      add(lags, group.key, now.lag)
      // Retention also advances a group, but leaves it at the start of the partition.
      if (position && led && position.first <= led.start && position.lag === led.end - led.start) continue
      add(
        consumed,
        group.key,
        now.finished - (earlier?.finished ?? earlierEnds.get(raftGroupId) ?? now.finished),
      )
    }
  }
  for (const group of groups) {
    yield group.positions.size
    compareGroup(group)
  }
  const ms = Math.max(at - (before?.at ?? at), 0)
  return { counters: { at, ends, positions }, interval: { ms, published, consumed, lags } }
}

function add(counts: Map<string, number>, key: string, more: number): void {
  if (more > 0) counts.set(key, (counts.get(key) ?? 0) + more)
}

function sum(values: Iterable<number>): number {
  let total = 0
  for (const value of values) total += value
  return total
}

function rateOf(count: number, ms: number): number {
  return Math.round((100_000 * count) / ms) / 100
}
