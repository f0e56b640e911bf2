import { isSluiceCluster, type SystemName } from './system.js'

export const SMALL_BYTES = 100
const KB = 1000
export const CONCURRENCY = 64
export const BULK_IN_FLIGHT = 2000
/** The largest prefetch that Sluice's library chooses for a worker. */
export const LARGE_PREFETCH = 1000
/** The default base duration of a workload, which is short because up to eight systems take turns. */
export const PEER_SECONDS = 1.5
const STEADY_SECONDS = 30

interface Common {
  readonly name: string
  readonly title: string
  readonly bytes: number
  /** The planned duration as a multiple of the base duration. Defaults to 1. */
  readonly durationFactor?: number
  /** `first` runs once on the new servers, `cold` before the warm-up, and `final` once after the last round. */
  readonly phase?: 'first' | 'cold' | 'final'
  /** Runs only on three-broker Sluice clusters, because the peers have no equivalent. */
  readonly isSluiceOnly?: true
  /** Restricts the workload to these systems, to save time. */
  readonly systems?: readonly SystemName[] | undefined
}

export interface PublishWorkload extends Common {
  readonly kind: 'publish'
  readonly inFlight: number
}

export interface WorkersWorkload extends Common {
  readonly kind: 'workers'
  /** The number of distinct keys. If it is set, the messages of each key must be handled in order. */
  readonly keys?: number
  /** The prefetch of the systems that need one. */
  readonly prefetch: number
}

export interface LatencyWorkload extends Common {
  readonly kind: 'latency'
  readonly partitions: number
  readonly workers: number
  /** The time from one publish call to the next, unless the acknowledgement takes longer. */
  readonly intervalMs: number
  readonly isAfterBulk?: true
}

export interface IdleWorkload extends Common {
  readonly kind: 'idle'
  readonly storedMin: number
}

export type Workload = PublishWorkload | WorkersWorkload | LatencyWorkload | IdleWorkload

const PRIMARY: readonly SystemName[] = ['sluice', 'rabbitmq']
const WITH_BASELINE: readonly SystemName[] = [...PRIMARY, 'baseline']
const CLUSTERS: readonly SystemName[] = [...PRIMARY, 'nats']

export function publishWorkload(inFlight: number, bytes = SMALL_BYTES): PublishWorkload {
  // With large messages, throughput depends on the flush to PostgreSQL, so it must span several flushes.
  const throughputFactor = bytes < KB ? 1 : 2
  return {
    kind: 'publish',
    name: `publish-${inFlight}${suffixOf(bytes)}`,
    title: `Publish ${sizeOf(bytes)}, ${inFlight} in flight`,
    bytes,
    inFlight,
    durationFactor: inFlight === 1 ? 2 / 3 : throughputFactor,
  }
}

function workersWorkload(bytes: number): WorkersWorkload {
  return {
    kind: 'workers',
    name: `workers-prefetch${suffixOf(bytes)}`,
    title: `Handle ${sizeOf(bytes)}, ${CONCURRENCY} handlers`,
    bytes,
    prefetch: LARGE_PREFETCH,
  }
}

function latencyWorkload(bytes: number): LatencyWorkload {
  return {
    kind: 'latency',
    name: `latency${suffixOf(bytes)}`,
    title: `Publish to handler, ${sizeOf(bytes)}`,
    bytes,
    partitions: 1,
    workers: 1,
    intervalMs: 10,
    durationFactor: 1.5,
  }
}

function variantOf<Base extends Workload>(base: Base, name: string, detail: string): Base {
  return { ...base, name, title: `${base.title}, ${detail}` }
}

export const BULK_PUBLISH = publishWorkload(BULK_IN_FLIGHT)

export const WORKERS: WorkersWorkload = {
  ...variantOf(workersWorkload(SMALL_BYTES), 'workers', `peers prefetch ${CONCURRENCY}`),
  prefetch: CONCURRENCY,
}

/** The source of the manual's latency for a 1 kB job. */
const STEADY_JOBS: LatencyWorkload = {
  ...variantOf(latencyWorkload(KB), 'latency-steady', '60 msg/s'),
  intervalMs: 1000 / 60,
  durationFactor: STEADY_SECONDS / PEER_SECONDS,
}

const QUIET_JOBS: LatencyWorkload = {
  ...variantOf(latencyWorkload(KB), 'latency-quiet-warm', '10 msg/s'),
  intervalMs: 100,
  durationFactor: 2,
  systems: PRIMARY,
}

export const WARM_UP_WORKLOADS: readonly Workload[] = [
  publishWorkload(64, KB),
  workersWorkload(KB),
  publishWorkload(1, KB),
  { ...latencyWorkload(KB), intervalMs: 2 },
  BULK_PUBLISH,
]

/**
 * Returns all workloads. Workers follow a publish workload of their size, whose messages become their backlog.
 * @param inFlight replaces the concurrencies of 1 and 64 for small messages, and runs on every system
 */
export function allWorkloads(inFlight?: readonly number[]): Workload[] {
  return [
    publishWorkload(64, KB),
    { ...publishWorkload(BULK_IN_FLIGHT, KB), systems: CLUSTERS },
    workersWorkload(KB),
    publishWorkload(1, KB),
    STEADY_JOBS,
    {
      ...variantOf(STEADY_JOBS, 'latency-started', 'right after a start'),
      durationFactor: 20 / PEER_SECONDS,
      phase: 'first',
      systems: WITH_BASELINE,
    },
    {
      ...variantOf(latencyWorkload(KB), 'latency-after-bulk', 'after a bulk load'),
      isAfterBulk: true,
      systems: PRIMARY,
    },
    QUIET_JOBS,
    { ...variantOf(QUIET_JOBS, 'latency-quiet', 'before the warm-up'), phase: 'cold' },
    { ...publishWorkload(64, 10 * KB), systems: [...CLUSTERS, 'baseline'] },
    { ...workersWorkload(10 * KB), systems: CLUSTERS },
    { ...publishWorkload(64, 100 * KB), systems: PRIMARY },
    { ...workersWorkload(100 * KB), systems: PRIMARY },
    ...smallWorkloads(inFlight),
  ]
}

function smallWorkloads(inFlight: readonly number[] | undefined): Workload[] {
  const systems = inFlight === undefined ? WITH_BASELINE : undefined
  return [
    ...Array.from(new Set(inFlight ?? [1, 64]), (count) => ({ ...publishWorkload(count), systems })),
    { ...BULK_PUBLISH, systems },
    { ...workersWorkload(SMALL_BYTES), systems: WITH_BASELINE },
    { ...WORKERS, systems: [] },
    {
      ...variantOf(workersWorkload(SMALL_BYTES), 'workers-keyed', '1000 ordered keys'),
      keys: 1000,
      durationFactor: 0.5,
      isSluiceOnly: true,
      systems: ['sluice'],
    },
    { ...latencyWorkload(SMALL_BYTES), systems: WITH_BASELINE },
    {
      ...variantOf(latencyWorkload(SMALL_BYTES), 'latency-partitions', '16 partitions, 8 workers'),
      partitions: 16,
      workers: 8,
      isSluiceOnly: true,
      systems: ['sluice'],
    },
    {
      kind: 'idle',
      name: 'idle',
      title: 'Idle, at least 1,000,000 stored messages',
      bytes: SMALL_BYTES,
      storedMin: 1_000_000,
      // The scrub runs once a minute, so a shorter sample would miss it or overstate it.
      durationFactor: 60 / PEER_SECONDS,
      phase: 'final',
      isSluiceOnly: true,
      systems: ['sluice'],
    },
  ]
}

export function runsOn({ isSluiceOnly, systems }: Workload, system: SystemName): boolean {
  return (isSluiceOnly !== true || isSluiceCluster(system)) && (systems?.includes(system) ?? true)
}

function suffixOf(bytes: number): string {
  return bytes < KB ? '' : `-${bytes / KB}kb`
}

function sizeOf(bytes: number): string {
  return bytes < KB ? `${bytes} B` : `${bytes / KB} kB`
}
