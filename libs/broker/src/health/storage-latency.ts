import type { BrokerStats, FlushStall, Vitals } from '@sluice/contracts'
import { DEFAULT_TIMINGS } from '@sluice/raft'
import type { MemberParts } from '../member-parts.js'
import type { Fitness } from './fitness.js'
import { LATENCY_MS_MAX, type LatencyBounds } from './latency-meter.js'
import { LatencyVerdict } from './latency-verdict.js'
import { type PeerVitals, VITALS_MS } from './peer-vitals.js'

const DEVICES = ['disk', 'database'] as const
type Device = (typeof DEVICES)[number]

/** Every publish waits for the disk. Only older messages, schedules and a full flush backlog wait for the database. */
const FLOORS_MS = { disk: 20, database: 200 }
/** The latency from which a peer counts as sharing this broker's disk stall. */
const SHARED_STALL_MS = LATENCY_MS_MAX / 2

export interface StorageLatencyParts extends Pick<
  MemberParts,
  'config' | 'wal' | 'stores' | 'latencyMeters' | 'diskShortage' | 'clock'
> {
  readonly flusher: { readonly stall: FlushStall | undefined; backlogBytes(): number }
}

interface Parts extends StorageLatencyParts {
  readonly fitness: Pick<Fitness, 'impair' | 'clear'>
  readonly peers: Pick<PeerVitals, 'samples'>
  readonly peerIds: () => readonly number[]
}

/**
 * Impairs this broker while its disk or its database is much slower than those of a majority (ADR 46).
 *
 * A second is slow if the latency is at least 20 ms (database: 200 ms), and three times that of a majority. After about
 * four slow seconds, the broker transfers its leaderships. It recovers after 30 fast seconds, and each relapse within ten
 * minutes doubles that time, up to eight minutes.
 */
export class StorageLatency {
  readonly #parts: Parts
  readonly #verdicts = {
    disk: new LatencyVerdict(FLOORS_MS.disk),
    database: new LatencyVerdict(FLOORS_MS.database),
  }
  #roundAt: number
  #writtenBytes: number

  constructor(parts: Parts) {
    this.#parts = parts
    this.#roundAt = parts.clock.monotonic()
    this.#writtenBytes = parts.wal.stats().bytes
  }

  get vitals(): NonNullable<Vitals['storage']> {
    const { disk, database } = this.#parts.latencyMeters
    return {
      disk: this.#verdicts.disk.vitals(disk.peek()),
      database: this.#verdicts.database.vitals(database.peek()),
    }
  }

  /**
   * The impairments that exist or are imminent. Peers must learn of one before they receive this broker's leaderships,
   * or they would transfer them back.
   */
  get doubts(): readonly Device[] {
    return DEVICES.filter((device) => this.#verdicts[device].isDoubtful)
  }

  /** True if this broker's replicas apply committed entries late, because each entry must first be on its own disk. */
  get isLagging(): boolean {
    return this.#verdicts.disk.slow !== undefined || this.#isHung
  }

  /** True if the disks of all responding peers stall too, so that another leader would not help. */
  get isStallShared(): boolean {
    const { samples } = this.#parts.peers
    for (const { vitals } of samples.values())
      if ((vitals.storage?.disk.latencyMs ?? 0) < SHARED_STALL_MS) return false
    return samples.size > 0
  }

  get stats(): Pick<BrokerStats, 'slowDisk' | 'slowDatabase' | 'diskStalledMs'> {
    const { disk, database } = this.#verdicts
    return {
      ...(disk.slow && { slowDisk: disk.slow }),
      ...(database.slow && { slowDatabase: database.slow }),
      ...(this.#isHung && { diskStalledMs: Math.round(this.#parts.wal.stalledMs) }),
    }
  }

  /** Call it every `VITALS_MS`. */
  round(): void {
    const { wal, clock, peers, peerIds, fitness, latencyMeters } = this.#parts
    const [now, { bytes }] = [clock.monotonic(), wal.stats()]
    const bytesPerSecond = (1000 * (bytes - this.#writtenBytes)) / Math.max(now - this.#roundAt, VITALS_MS)
    const reports = peerIds().map((id) => {
      const sample = peers.samples.get(id)
      return sample !== undefined && sample.sentAt > this.#roundAt - VITALS_MS / 2
        ? sample.vitals.storage
        : undefined
    })
    this.#roundAt = now
    this.#writtenBytes = bytes
    for (const device of DEVICES) {
      const verdict = this.#verdicts[device]
      const measured = latencyMeters[device].take()
      const bounds = device === 'database' ? this.#withFlushes(measured) : measured
      const others = reports.map((report) => report?.[device])
      verdict.round({ bounds, bytesPerSecond }, others)
      const isStalled = (bounds?.lowerMs ?? 0) >= LATENCY_MS_MAX
      if (verdict.slow === undefined) fitness.clear(device)
      else fitness.impair(device, isStalled ? 'severe' : 'mild', { ...verdict.slow })
      if (verdict.isSuspect || others.some((other) => other?.isSuspect === true)) this.#probe(device)
    }
  }

  get #isHung(): boolean {
    return this.#parts.wal.stalledMs > DEFAULT_TIMINGS.diskStallMs
  }

  /**
   * A database can respond to queries and yet not keep up with writes. It counts as stalled once this broker rejects
   * messages, and a peer's database counts as slower the larger its backlog is.
   */
  #withFlushes(bounds: LatencyBounds | undefined): LatencyBounds | undefined {
    const { flusher, config } = this.#parts
    const backlogShare = flusher.backlogBytes() / config.unflushedBytesMax
    if (backlogShare > 1 || flusher.stall?.partitions.length === 0)
      return { lowerMs: LATENCY_MS_MAX, upperMs: LATENCY_MS_MAX, isProbe: false }
    return bounds && { ...bounds, upperMs: Math.max(bounds.upperMs, backlogShare * LATENCY_MS_MAX) }
  }

  #probe(device: Device): void {
    const { wal, stores, latencyMeters, diskShortage } = this.#parts
    const meter = latencyMeters[device]
    if (meter.isBusy) return
    // The meter records a failure, and the database watch reports it.
    if (device === 'database') meter.measure(() => stores.probe(), { isProbe: true }).catch(() => undefined)
    else if (diskShortage() === undefined) wal.append([], () => undefined)
  }
}
