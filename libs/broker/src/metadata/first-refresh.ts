import type { MetadataSource } from './metadata-source.js'

type Source = Pick<MetadataSource, 'ready' | 'refresh'>

/**
 * Tracks whether a broker's metadata has been up to date since the broker started. Until then it is the state of the last
 * snapshot, which may contain a revoked access key or a deleted topic.
 */
export class FirstRefresh {
  readonly #source: Source
  #isDone = false

  constructor(source: Source) {
    this.#source = source
  }

  get isDone(): boolean {
    return this.#isDone
  }

  /** Starts another refresh unless one has succeeded. Call it periodically. It does not wait, so it cannot delay a shutdown. */
  attempt(): void {
    if (this.#isDone || !this.#source.ready) return
    this.#source.refresh().then(
      () => (this.#isDone = true),
      // The metadata has no quorum or a new leader, so the next attempt retries.
      () => undefined,
    )
  }
}
