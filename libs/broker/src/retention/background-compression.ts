import { ChangeGate, type Clock, delay, Task } from '@sluice/foundation'
import type { Slices } from '@sluice/persistence'
import type { Metrics } from '@sluice/service'

export interface BackgroundCompressionParts {
  readonly slices: Pick<Slices, 'compress'> | undefined
  readonly cpuPercent: number
  readonly storedVersion: () => string
  readonly clock: Clock
  readonly pause?: typeof delay
}

/** Compresses older slices for a fixed fraction of the time. PostgreSQL does the work, on one connection. */
export class BackgroundCompression {
  readonly #parts: BackgroundCompressionParts
  readonly #gate = new ChangeGate()
  #dueAt = Infinity
  #pendingBytes = 0
  #workMs = 0

  constructor(parts: BackgroundCompressionParts) {
    this.#parts = parts
  }

  /** Returns once no slice is due. It queries the database only after a flush, or when a slice becomes due. */
  async compress(signal: AbortSignal): Promise<void> {
    const { slices, cpuPercent, storedVersion, clock, pause = delay } = this.#parts
    if (slices === undefined || cpuPercent === 0) return
    // The share counts the time of the work, without its waits for the reclamation of space.
    const workClock = { monotonic: () => this.#workMs }
    const now = clock.now()
    await this.#gate.run(`${storedVersion()} ${now >= this.#dueAt ? now : ''}`, async () => {
      for (;;) {
        const task = new Task({ name: 'compression', percent: cpuPercent }, { clock: workClock })
        const { hasMore, dueAt, pendingBytes, workMs } = await slices.compress()
        this.#dueAt = dueAt
        this.#pendingBytes = pendingBytes
        this.#workMs += workMs
        if (workMs > 0) await pause(Math.ceil(task.pauseMs), signal)
        if (!hasMore) return true
      }
    })
  }

  describe(metrics: Pick<Metrics, 'gauge' | 'counter'>): void {
    metrics.gauge(
      'sluice_compression_pending_bytes',
      'Disk space of the slices that await background compression',
      () => this.#pendingBytes,
    )
    metrics.counter(
      'sluice_compression_seconds_total',
      'Time spent on background compression, without its pauses',
      () => this.#workMs / 1000,
    )
  }
}
