import type { Sluice } from '@sluice/client'
import { isMissing, unsupported } from '../errors.js'
import { Wakeup } from '../wakeup.js'
import type { QueueEvent } from './event-writer.js'
import type { Owner, SideTopic } from './side-topic.js'
import type { Verifier } from './verifier.js'
import { type Waits, withoutRun } from './waits.js'

/**
 * An event in the form of a Redis stream entry. The id is `<offset>-<index in the message>`, and the fields alternate
 * between names and values.
 */
type Entry = [id: string, fields: string[]]

const BUFFERED_MAX = 10_000

/** Reads the events for one `QueueEvents`. */
export class EventReader {
  readonly #sluice: Sluice
  readonly #verifier: Verifier
  readonly #topic: SideTopic
  readonly #waits: Waits
  readonly #closing = new AbortController()
  readonly #wakeup = new Wakeup()
  readonly #entries: Entry[] = []
  #lastId: string | undefined
  /** The timestamp of the last message that was read, or at first that of the topic's newest message at `open()`. */
  #readUpTo = 0
  /** Set if the topic has been replaced, so that `#readUpTo` decides which messages are new, instead of `#lastId`. */
  #isReplaced = false
  #subscription = new AbortController()
  #following: Promise<void> | undefined
  #failure: Error | undefined

  constructor({ sluice, verifier }: Owner, topic: SideTopic, waits: Waits) {
    this.#verifier = verifier
    this.#sluice = sluice
    this.#topic = topic
    this.#waits = waits
  }

  /** Fixes the position from which events are read, so that no later event is missed. */
  async open(lastEventId = '$'): Promise<void> {
    const { end, newestAt } = await this.#topic.bounds()
    this.#readUpTo = newestAt
    if (lastEventId !== '$' && !(Number.parseInt(lastEventId) <= end))
      throw unsupported(`the lastEventId "${lastEventId}"`, 'Pass the id of an event from Sluice, or "0-0".')
    this.#lastId = lastEventId === '$' ? `${end}-0` : lastEventId
  }

  async read(timeoutMs: number): Promise<Entry[]> {
    if (!this.#closing.signal.aborted) this.#following ??= this.#follow()
    if (this.#entries.length === 0) await this.#wakeup.wait(this.#closing.signal.aborted ? 10 : timeoutMs)
    const failure = this.#failure
    this.#failure = undefined
    if (failure !== undefined) throw failure
    this.#wakeup.wakeAll()
    return this.#entries.splice(0)
  }

  /** Passes an event to BullMQ, with the id of the last event that has been read. */
  report(event: QueueEvent): void {
    const id = this.#lastId ?? '0-0'
    this.#waits.report(event, () => this.#push(id, event))
  }

  /**
   * Subscribes again after the topic has been created again or restored, because the old offsets no longer identify the
   * same events.
   */
  restart(): void {
    this.#isReplaced = true
    this.#subscription.abort()
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#subscription.abort()
    this.#wakeup.wakeAll()
    await this.#following
  }

  async #follow(): Promise<void> {
    try {
      do await this.#subscribe()
      while (this.#subscription.signal.aborted && !this.#closing.signal.aborted)
    } catch (error) {
      if (!this.#closing.signal.aborted) this.#fail(error)
    }
    this.#following = undefined
  }

  /** Reads events until the reader is closed or restarted. */
  async #subscribe(): Promise<void> {
    const { signal } = (this.#subscription = new AbortController())
    const [offset = 0, readCount = 0] = this.#isReplaced ? [] : this.#lastId!.split('-').map(Number)
    try {
      const from = { offset: Math.max(offset, (await this.#topic.bounds()).start) }
      for await (const message of this.#sluice.subscribe(this.#topic.name, { from, signal })) {
        // After an idle period, the verification shows whether the topic has been restored, and then restarts this reader.
        await this.#verifier.ready()
        if (signal.aborted) return
        if (this.#isReplaced && message.timestamp <= this.#readUpTo) continue
        this.#isReplaced = false
        this.#readUpTo = message.timestamp
        for (const [index, event] of message.json<QueueEvent[]>().entries()) {
          if (message.offset === offset && index < readCount) continue
          this.#lastId = `${message.offset}-${index + 1}`
          this.report(event)
        }
        await this.#awaitRoom(signal)
      }
    } catch (error) {
      // If the topic has been replaced, the verification restarts this reader.
      if (!signal.aborted) await (isMissing(error) ? this.#verifier.recover() : this.#verifier.recheck())
      if (!signal.aborted) throw error
    }
  }

  async #awaitRoom(signal: AbortSignal): Promise<void> {
    while (this.#entries.length > BUFFERED_MAX && !signal.aborted) await this.#wakeup.wait(1000)
  }

  #push(id: string, event: QueueEvent): void {
    this.#entries.push([id, Object.entries(withoutRun(event)).flat().map(String)])
    this.#wakeup.wakeAll()
  }

  #fail(error: unknown): void {
    this.#failure = error as Error
    this.#wakeup.wakeAll()
  }
}
