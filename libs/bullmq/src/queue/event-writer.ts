import type { Sluice } from '@sluice/client'
import { DAY_MS, SideTopic } from './side-topic.js'

export type QueueEvent = Readonly<Record<string, string | number | undefined>>

const LINGER_MS = 10
/** The longer linger that follows a batch of more than `eventCount` events, so that events compete less with acks. */
const BUSY = { eventCount: 50, lingerMs: 100 }
const BATCH_CHARACTERS = 100_000

/** Publishes events after the changes that they report. Each message is an array of events. */
export class EventWriter {
  readonly topic: SideTopic
  #batch: string[] = []
  #characters = 0
  #timer: NodeJS.Timeout | undefined
  #sent: Promise<unknown> = Promise.resolve()
  #isFailing = false
  #lingerMs = LINGER_MS

  constructor(sluice: Sluice, topic: string) {
    const settings = { retentionMs: DAY_MS, retentionBytes: 16 * 1024 * 1024 }
    this.topic = new SideTopic(sluice, `${topic}.bullmq-events`, settings)
  }

  add(event: string, fields: QueueEvent = {}): void {
    const json = JSON.stringify({ event, ...fields })
    if (this.#characters + json.length > BATCH_CHARACTERS) void this.flush()
    this.#batch.push(json)
    this.#characters += json.length
    this.#timer ??= setTimeout(() => void this.flush(), this.#lingerMs)
  }

  /** Publishes the current batch. It never rejects, because the changes that the events report have succeeded. */
  async flush(): Promise<void> {
    clearTimeout(this.#timer)
    this.#timer = undefined
    if (this.#batch.length > 0) this.#sent = this.#send(`[${this.#batch.join()}]`)
    this.#lingerMs = this.#batch.length > BUSY.eventCount ? BUSY.lingerMs : LINGER_MS
    this.#batch = []
    this.#characters = 0
    await this.#sent
  }

  async #send(json: string): Promise<void> {
    try {
      await this.topic.append(undefined, json)
      this.#isFailing = false
    } catch (error) {
      if (!this.#isFailing) console.error(`Sluice: events for ${this.topic.name} were lost:`, error)
      this.#isFailing = true
    }
  }
}
