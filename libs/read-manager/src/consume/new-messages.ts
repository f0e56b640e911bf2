import type { MetadataFollower } from '@sluice/broker-client'
import { TurnoverList } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { CallerWatch } from './caller.js'
import type { EndWatch } from './end-watch.js'

/** Lets consume calls wait for messages. */
export class NewMessages {
  readonly #directory: Pick<ConsumerDirectory, 'partitions'>
  readonly #metadata: Pick<MetadataFollower, 'onChange' | 'state'>
  readonly #ends: Pick<EndWatch, 'wait'>
  readonly #waiting = new TurnoverList<() => void>()
  #isStopped = false

  constructor(parts: {
    readonly directory: Pick<ConsumerDirectory, 'partitions'>
    readonly metadata: Pick<MetadataFollower, 'onChange' | 'state'>
    readonly ends: Pick<EndWatch, 'wait'>
  }) {
    this.#directory = parts.directory
    this.#metadata = parts.metadata
    this.#ends = parts.ends
  }

  /** True when this process stops: calls no longer wait. */
  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Answers the calls that wait with what there is. */
  stop(): void {
    this.#isStopped = true
    for (const wake of this.#waiting) wake()
  }

  /**
   * Calls `wake` once a partition has messages behind the consumer's cursor; the result ends the waiting.
   * @param cursors the consumer's cursor in each partition, by group
   */
  behind(cursors: ReadonlyMap<number, number>, wake: () => void): () => void {
    const stops = Array.from(cursors, ([groupId, cursor]) => this.#ends.wait(groupId, cursor, wake))
    return () => {
      for (const stop of stops) stop()
    }
  }

  /**
   * Resolves when there may be something new for a consumer, when it was paused, resumed or deregistered, when its caller
   * has left, or when the time is up.
   * @param consumer as it was when its messages were looked for
   * @param watch calls its argument when a partition of the topic may have something; its result ends that
   */
  wait(
    { id, topic, isPaused }: ConsumerInfo,
    watch: (wake: () => void) => () => void,
    { timeoutMs, caller }: { readonly timeoutMs: number; readonly caller: CallerWatch },
  ): Promise<void> {
    return new Promise((resolve) => {
      const stops: (() => void)[] = []
      const wait = { isOver: false }
      const wake = (): void => {
        if (wait.isOver) return
        wait.isOver = true
        clearTimeout(timer)
        leave()
        for (const stop of stops) stop()
        resolve()
      }
      const timer = setTimeout(wake, timeoutMs)
      const leave = this.#waiting.add(wake)
      caller.onGone(wake)
      const count = this.#directory.partitions(topic).length
      const wakeIfChanged = (): void => {
        const consumer = this.#metadata.state.consumer(id)
        const isOther = consumer === undefined || consumer.isPaused !== isPaused
        if (isOther || this.#directory.partitions(topic).length !== count) wake()
      }
      const stopListening = this.#metadata.onChange(wakeIfChanged)
      stops.push(() => stopListening())
      wakeIfChanged()
      if (isPaused !== true) stops.push(watch(wake))
      // Woken before everything was set up.
      if (wait.isOver) for (const stop of stops) stop()
    })
  }
}
