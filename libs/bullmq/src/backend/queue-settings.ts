import { unsupported } from '../errors.js'
import { warnIfSpaced, warnIfUntested } from '../option-warnings.js'
import type { MetaField } from '../queue/note-table.js'
import { limitedMsOf, perSecond } from '../queue/rate-limit.js'
import type { SharedQueue } from '../queue/shared-queue.js'

/** BullMQ's result for a rate limit that is not in effect. */
const NO_TTL = -2

/** The methods of `IQueueBackend` for a queue's pause, metadata and rate limits. */
export class QueueSettings {
  readonly #queue: SharedQueue

  constructor(queue: SharedQueue) {
    this.#queue = queue
  }

  async pause(isPaused: boolean): Promise<void> {
    const { native, notes, events } = this.#queue
    await this.#queue.refresh()
    if (!isPaused) await notes.delete('flag', 'paused')
    await (isPaused ? native.pause() : native.resume())
    events.add(isPaused ? 'paused' : 'resumed')
    if (isPaused) await notes.set('flag', 'paused', true)
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    if ('concurrency' in values)
      throw unsupported(
        'setGlobalConcurrency()',
        'Set the "concurrency" of each worker, or use the recipe for a concurrency limit for all workers.',
      )
    // Each `Queue` stores its library's version as `bullmq:<version>`, which also reveals that of a bundled BullMQ.
    if ('version' in values) warnIfUntested(String(values['version']).replace(/^bullmq:/, ''))
    const { native, notes, topic } = this.#queue
    await this.#queue.ready()
    if ('max' in values) {
      const limit = { max: Number(values['max']), duration: Number(values['duration']) }
      await native.create({ rateLimit: perSecond(limit) })
      warnIfSpaced(topic, limit)
    }
    return (
      await Promise.all(
        Object.entries(values).map(([name, value]) => notes.set('meta', name as MetaField, String(value))),
      )
    ).length
  }

  async removeQueueMetaFields(fields: string[]): Promise<number> {
    const { native, notes } = this.#queue
    await this.#queue.refresh()
    if (fields.includes('max') && notes.get('meta', 'max') !== undefined)
      await native.create({ rateLimit: notes.get('rate', 'limiter') ?? 0 })
    return (await Promise.all(fields.map((name) => notes.delete('meta', name as MetaField)))).filter(Boolean)
      .length
  }

  async getQueueMeta(): Promise<Record<string, string>> {
    const { native, notes } = this.#queue
    await this.#queue.refresh()
    const meta = Object.fromEntries(notes.names('meta').map((name) => [name, notes.get('meta', name)!]))
    return (await native.isPaused()) ? { ...meta, paused: '1' } : meta
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = await this.getQueueMeta()
    return fields.map((field) => meta[field] ?? null)
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return (await this.getQueueMeta())[field] ?? null
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return field in (await this.getQueueMeta())
  }

  async setRateLimit(durationMs: number): Promise<void> {
    await this.#queue.ready()
    await this.#queue.notes.set('time', 'limitedUntil', Date.now() + Math.ceil(durationMs))
    await this.#queue.refresh()
  }

  async removeRateLimitKey(): Promise<number> {
    await this.#queue.refresh()
    return Number(
      limitedMsOf(this.#queue.notes) > 0 && (await this.#queue.notes.delete('time', 'limitedUntil')),
    )
  }

  async getRateLimitTtl(maxJobs = 0): Promise<number> {
    await this.#queue.refresh()
    const leftMs = limitedMsOf(this.#queue.notes)
    if (leftMs > 0) return leftMs
    return maxJobs > 0 ? 0 : NO_TTL
  }
}
