import type { Sluice } from '@sluice/client'
import { ignoring } from '../errors.js'
import { DAY_MS, SideTopic } from './side-topic.js'

/** One message of the logs topic. It appends `row`, and then keeps only the newest `keep` rows. */
interface Edit {
  readonly row?: string
  readonly keep?: number | undefined
}

/** The rows of `job.log()`, by receipt id. Their topic is created on first use. */
export class JobLogs {
  readonly #topic: SideTopic
  #created: Promise<void> | undefined

  constructor(sluice: Sluice, topic: string) {
    const settings = { retentionMs: 7 * DAY_MS, retentionBytes: 64 * 1024 * 1024 }
    this.#topic = new SideTopic(sluice, `${topic}.bullmq-logs`, settings)
  }

  async edit(receiptId: string, edit: Edit): Promise<void> {
    await (this.#created ??= this.#topic.create().catch((error: unknown) => {
      this.#created = undefined
      throw error
    }))
    await this.#topic.append(receiptId, JSON.stringify(edit))
  }

  async read(receiptId: string): Promise<string[]> {
    const rows: string[] = []
    const bounds = await this.#topic.bounds().catch(ignoring('TOPIC_NOT_FOUND'))
    if (bounds === undefined) return rows
    for await (const page of this.#topic.read(bounds.start, { key: receiptId }))
      for (const { message = '{}' } of page.messages) {
        const { row, keep } = JSON.parse(message) as Edit
        if (row !== undefined) rows.push(row)
        if (keep !== undefined) rows.splice(0, rows.length - keep)
      }
    return rows
  }
}
