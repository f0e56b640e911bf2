import type { Sluice } from '@sluice/client'
import { unsupported } from '../errors.js'
import { Wakeup } from '../wakeup.js'
import type { EarlyOutcomes } from './early-outcomes.js'
import type { QueueEvent } from './event-writer.js'
import type { SideTopic } from './side-topic.js'

/**
 * An event in the form of a Redis stream entry. The id is `<offset>-<index in the message>`, and the fields alternate
 * between names and values.
 */
type Entry = [id: string, fields: string[]]

const BUFFERED_MAX = 10_000

/** Reads the events for one `QueueEvents`. */
export class EventReader {
  readonly #sluice: Sluice
  readonly #topic: SideTopic
  readonly #earlyOutcomes: EarlyOutcomes
  readonly #closing = new AbortController()
  readonly #wakeup = new Wakeup()
  readonly #entries: Entry[] = []
  /** The jobs of `waitUntilFinished()`. Each controller aborts when its job's last event arrives. */
  readonly #awaited = new Map<string, AbortController>()
  #lastId: string | undefined
  #following: Promise<void> | undefined
  #failure: Error | undefined

  constructor(sluice: Sluice, topic: SideTopic, earlyOutcomes: EarlyOutcomes) {
    this.#sluice = sluice
    this.#topic = topic
    this.#earlyOutcomes = earlyOutcomes
  }

  /** Fixes the position from which events are read, so that no later event is missed. */
  async open(lastEventId = '$'): Promise<void> {
    const { end } = await this.#topic.bounds()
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

  /** Supplies a job's last event if none is published, as after a crash or from a native worker. */
  async expect(jobId: string, lastEvent: (signal: AbortSignal) => Promise<QueueEvent>): Promise<void> {
    if (this.#awaited.has(jobId)) return
    const arrival = new AbortController()
    this.#awaited.set(jobId, arrival)
    try {
      const event = await lastEvent(arrival.signal)
      if (arrival.signal.aborted) return
      this.#awaited.delete(jobId)
      this.#push(event)
    } catch (error) {
      if (arrival.signal.aborted) return
      this.#awaited.delete(jobId)
      this.#fail(error)
    }
  }

  async close(): Promise<void> {
    this.#closing.abort()
    for (const arrival of this.#awaited.values()) arrival.abort()
    this.#wakeup.wakeAll()
    await this.#following
  }

  async #follow(): Promise<void> {
    const { signal } = this.#closing
    const [offset = 0, readCount = 0] = this.#lastId!.split('-').map(Number)
    try {
      const from = { offset: Math.max(offset, (await this.#topic.bounds()).start) }
      for await (const message of this.#sluice.subscribe(this.#topic.name, { from, signal })) {
        for (const [index, event] of message.json<QueueEvent[]>().entries()) {
          if (message.offset === offset && index < readCount) continue
          this.#lastId = `${message.offset}-${index + 1}`
          this.#push(event)
        }
        while (this.#entries.length > BUFFERED_MAX && !signal.aborted) await this.#wakeup.wait(1000)
      }
    } catch (error) {
      if (!signal.aborted) this.#fail(error)
    }
    this.#following = undefined
  }

  #push(event: QueueEvent): void {
    if (event['event'] === 'completed' || event['event'] === 'failed') {
      this.#awaited.get(String(event['jobId']))?.abort()
      this.#awaited.delete(String(event['jobId']))
    }
    this.#earlyOutcomes.report(event)
    this.#entries.push([this.#lastId ?? '0-0', Object.entries(event).flat().map(String)])
    this.#wakeup.wakeAll()
  }

  #fail(error: unknown): void {
    this.#failure = error as Error
    this.#wakeup.wakeAll()
  }
}
