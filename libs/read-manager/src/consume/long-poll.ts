import type { MetadataFollower } from '@sluice/broker-client'
import { systemClock, TurnoverList } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { CallerWatch } from './caller.js'

/** Calls `wake` when there may be messages. Returns the functions that stop watching. */
export type Watch = (wake: () => void) => readonly (() => void)[]

/** The waits of one consumer, and the metadata with which they began. */
interface ConsumerWaits {
  readonly consumer: ConsumerInfo
  readonly partitionCount: number
  readonly wakes: TurnoverList<() => void>
}

/** Lets consume requests and message streams wait for new messages, whatever the consumer's ack mode. */
export class LongPoll {
  readonly #metadata: Pick<MetadataFollower, 'onChange' | 'state'>
  readonly #waiting = new TurnoverList<() => void>()
  /** An entry stays until the first change of the metadata that affects it, or finds it empty. */
  readonly #byConsumer = new Map<number, ConsumerWaits>()
  #isStopped = false

  constructor(metadata: Pick<MetadataFollower, 'onChange' | 'state'>) {
    this.#metadata = metadata
    metadata.onChange(() => this.#wakeChanged())
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Ends all long polls, and keeps later requests from waiting. */
  stop(): void {
    this.#isStopped = true
    for (const wake of this.#waiting) wake()
  }

  /** Waits until the timeout expires, `event` resolves, or long polls are stopped. */
  async pause(timeoutMs: number, event?: Promise<void>): Promise<void> {
    let wake!: () => void
    const woken = new Promise<void>((resolve) => (wake = resolve))
    const timer = systemClock.setTimeout(wake, timeoutMs)
    const leave = this.#waiting.add(wake)
    await Promise.race([woken, event ?? woken])
    systemClock.clearTimeout(timer)
    leave()
  }

  /**
   * Waits until there may be messages for a consumer, the consumer is paused, resumed, changed or removed, the number of
   * partitions changes, the client disconnects, or the timeout expires.
   * @param consumer the consumer's metadata when its partitions were last read
   */
  wait(
    consumer: ConsumerInfo,
    watch: Watch,
    { timeoutMs, caller }: { readonly timeoutMs: number; readonly caller: CallerWatch },
  ): Promise<void> {
    return new Promise((resolve) => {
      const stops: (() => void)[] = []
      const wait = { isOver: false }
      const wake = (): void => {
        if (wait.isOver) return
        wait.isOver = true
        systemClock.clearTimeout(timer)
        leave()
        for (const stop of stops) stop()
        resolve()
      }
      const timer = systemClock.setTimeout(wake, timeoutMs)
      const leave = this.#waiting.add(wake)
      caller.onGone(wake)
      if (this.#hasChanged(consumer)) wake()
      else stops.push(this.#waitsOf(consumer).add(wake))
      if (consumer.isPaused !== true && !wait.isOver) stops.push(...watch(wake))
      // `wake` may have run before all watches were registered.
      if (wait.isOver) for (const stop of stops) stop()
    })
  }

  #hasChanged({ id, isPaused, leases }: ConsumerInfo): boolean {
    const current = this.#metadata.state.consumer(id)
    return current === undefined || current.isPaused !== isPaused || current.leases !== leases
  }

  #waitsOf(consumer: ConsumerInfo): ConsumerWaits['wakes'] {
    const known = this.#byConsumer.get(consumer.id)
    if (known !== undefined) return known.wakes
    const partitionCount = this.#metadata.state.partitionsOf(consumer.topic).length
    const wakes = new TurnoverList<() => void>()
    this.#byConsumer.set(consumer.id, { consumer, partitionCount, wakes })
    return wakes
  }

  /** Checks each consumer once, however many of its requests are waiting. */
  #wakeChanged(): void {
    for (const [id, { consumer, partitionCount, wakes }] of this.#byConsumer) {
      const isSame = this.#metadata.state.partitionsOf(consumer.topic).length === partitionCount
      if (wakes.size > 0 && isSame && !this.#hasChanged(consumer)) continue
      this.#byConsumer.delete(id)
      for (const wake of wakes) wake()
    }
  }
}
