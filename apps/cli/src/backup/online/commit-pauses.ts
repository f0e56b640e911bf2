import { COMMIT_PAUSE_MS_MAX } from '@sluice/contracts'
import type { ClusterReader } from './cluster-reader.js'

/** How long producers wait at most if the backup is killed during its first pause. */
const FIRST_DURATION_MS = 5000

/** Pauses the commits of Kafka transactions, so that several partitions can be captured with the same ones (ADR 60). */
export class CommitPauses {
  readonly #reader: Pick<ClusterReader, 'pauseCommits'>
  #durationMs = FIRST_DURATION_MS

  constructor(reader: Pick<ClusterReader, 'pauseCommits'>) {
    this.#reader = reader
  }

  /** Runs `capture` even if the cluster cannot pause. After an interruption, the next pause may last twice as long. */
  async during<Result>(
    capture: () => Promise<Result>,
  ): Promise<{ readonly result: Result; readonly pause: 'whole' | 'interrupted' | 'unavailable' }> {
    const resume = await this.#reader.pauseCommits(this.#durationMs)
    if (resume === undefined) return { result: await capture(), pause: 'unavailable' }
    const result = await capture().catch(async (error: unknown) => {
      await resume().catch(() => undefined)
      throw error
    })
    if (await resume()) return { result, pause: 'whole' }
    this.#durationMs = Math.min(2 * this.#durationMs, COMMIT_PAUSE_MS_MAX)
    return { result, pause: 'interrupted' }
  }
}
